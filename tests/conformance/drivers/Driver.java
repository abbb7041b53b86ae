import static java.nio.charset.StandardCharsets.UTF_8;

import dtt.*;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;

/** The Java driver: see ../README.md. Each command blocks a thread, and an interrupt cancels it. */
public final class Driver {
    private static final HexFormat HEX = HexFormat.of();
    private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

    private final Map<String, Node> nodes = new ConcurrentHashMap<>();
    private final Map<String, Topic> topics = new ConcurrentHashMap<>();
    private final Map<String, Events> queues = new ConcurrentHashMap<>();
    private final Map<String, CompletableFuture<byte[]>> verdicts = new ConcurrentHashMap<>();
    private final AtomicInteger calls = new AtomicInteger();
    private final Testnet testnet = Testnet.start(2).join();

    public static void main(String[] arguments) throws Exception {
        Driver driver = new Driver();
        var threads = Executors.newCachedThreadPool(task -> {
            Thread thread = new Thread(task);
            thread.setDaemon(true);
            return thread;
        });
        Map<String, CompletableFuture<Void>> cancellations = new HashMap<>();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = lines.readLine()) != null; ) {
            String[] words = line.split(" ", -1);
            if (words[1].equals("end")) {
                say(words[0], "ok");
                if (words[2].equals("return")) return;
                if (words[2].equals("exit")) System.exit(0);
                // The JVM handles SIGTERM.
                continue;
            }
            CompletableFuture<Void> canceled = cancellations.computeIfAbsent(words[0], id -> new CompletableFuture<>());
            if (words[1].equals("cancel")) canceled.complete(null);
            else threads.execute(() -> driver.run(words[0], words[1], Arrays.copyOfRange(words, 2, words.length), canceled));
        }
        threads.shutdown();
        driver.testnet.close();
    }

    private void run(String id, String verb, String[] words, CompletableFuture<Void> canceled) {
        // Scenarios cancel only commands that cannot end by themselves, so this never interrupts a later one.
        canceled.thenRun(Thread.currentThread()::interrupt);
        try {
            say(id, "ok", execute(id, verb, words));
        } catch (InterruptedException interrupt) {
            say(id, "canceled");
        } catch (Exception thrown) {
            Throwable error = thrown instanceof ExecutionException ? thrown.getCause() : thrown;
            if (error instanceof DttFailure failure) say(id, "error", failure.getCode(), failure.isWritten(), failure.isLogLocked(), failure.getRefusal(), error);
            else say(id, "error", 0, false, false, "", error);
        }
    }

    private String execute(String id, String verb, String[] words) throws Exception {
        if (verb.equals("create")) return Ticket.create().getText();
        String name = words[0];
        Topic topic = topics.get(name);
        switch (verb) {
            case "node" -> {
                nodes.put(name, Node.spawn(testnet.nodeConfig().withOptions(words[1])).get());
                return nodes.get(name).getId().getHex();
            }
            case "keyed" -> {
                SecretKey key = words[2].isEmpty() ? SecretKey.generate() : SecretKey.of(HEX.parseHex(words[2]));
                var config = Testnet.nodeConfig(testnet.getBootstrap()).withOptions(words[1]).toBuilder().secretKey(key);
                nodes.put(name, Node.spawn(config.build()).get());
                return nodes.get(name).getId().getHex();
            }
            case "managed" -> {
                return Ticket.managed(new NodeId(name)).getText();
            }
            case "invite" -> {
                return topic.invite(AccessRole.values()[Integer.parseInt(words[1])], Duration.ofMillis(Long.parseLong(words[2]))).get().getText();
            }
            case "revoke" -> topic.cancelInvitation(Ticket.of(words[1])).get();
            case "grant" -> topic.grant(List.of(new NodeId(words[2]), new NodeId(words[3])), AccessRole.values()[Integer.parseInt(words[1])]).get();
            case "inspect" -> {
                Ticket ticket = Ticket.of(name);
                return Objects.toString(ticket.getName(), "") + "," + Objects.toString(ticket.getOwner(), "") + "," + ticket.isInvitation();
            }
            case "invite_named" -> {
                return topic.invite(AccessRole.values()[Integer.parseInt(words[1])], time(words[2]), words[3]).get().getText();
            }
            case "grant_named" -> topic.grant(List.of(new NodeId(words[2])), AccessRole.values()[Integer.parseInt(words[1])], words[3]).get();
            case "names" -> topic.access().getNames().forEach((key, given) -> say(id, "item", key.getHex(), given));
            case "invitations" -> {
                for (OpenInvitation it : topic.invitations().get()) {
                    say(id, "item", it.getHandle(), it.getRole().ordinal(), it.getName(), it.getIssuer().getHex(), it.getExpiresIn().toMillis());
                }
            }
            case "revoke_handle" -> topic.cancelInvitationByHandle(words[1]).get();
            case "remove_with" -> {
                return report(topic.removeWith(new NodeId(words[1]), KeptHistory.values()[Integer.parseInt(words[2])], time(words[3])).get());
            }
            case "collect" -> {
                return report(topic.collectHistory(new NodeId(words[1]), words[2].isEmpty() ? List.of() : List.of(new NodeId(words[2]))).get());
            }
            case "join_access" -> {
                var access = new AccessSources(words[3].isEmpty() ? null : words[3], words[4].isEmpty() ? null : new NodeId(words[4]));
                topics.put(name, nodes.get(words[1]).joinWith(Ticket.of(words[2]), new JoinOptions().access(access)).get());
            }
            case "join_name" -> topics.put(name, nodes.get(words[1]).join(words[2], words[3]).get());
            case "join_with" -> {
                SecretSchedule schedule = new SecretSchedule();
                Instant begins = schedule.change(Instant.ofEpochMilli(Long.parseLong(words[5])), words[6].getBytes(UTF_8));
                DeliveryConfig delivery = DeliveryConfig.builder().maxPayload(Long.parseLong(words[3])).build();
                JoinOptions options = new JoinOptions().config(TopicConfig.builder().delivery(delivery).build()).rotation(schedule);
                if (!words[4].isEmpty()) options.timeout(time(words[4]));
                topics.put(name, nodes.get(words[1]).joinWith(Ticket.of(words[2]), options).get());
                return String.valueOf(begins.toEpochMilli());
            }
            case "join_id" -> topics.put(name, nodes.get(words[1]).join(new TopicId(words[2]), words[3].getBytes(UTF_8)).get());
            case "create_topic" -> topics.put(name, nodes.get(words[1]).join(Ticket.managed(nodes.get(words[1]).getId())).get());
            case "derive" -> {
                return Ticket.ofSecret(name, words[1]).get().getText();
            }
            case "public" -> {
                return Ticket.publicTopic(name).get().getText();
            }
            case "dial" -> topic.joinPeers(List.of(nodes.get(words[1]).address())).get();
            case "is_closed" -> {
                return String.valueOf(nodes.get(name).isClosed());
            }
            case "testnet", "serve" -> {
                return "impossible";
            }
            case "observe" -> {
                for (Event event : queues.get(name).each()) tellState(id, event);
            }
            case "drain" -> {
                for (Event event; (event = queues.get(name).tryNext()) != null; ) tellState(id, event);
            }
            case "unsubscribe" -> queues.get(name).close();
            case "first" -> {
                CompletableFuture<Value> first = new CompletableFuture<>();
                AutoCloseable watch = topic.watch(text(words[1]), first::complete);
                tell(id, first.get());
                watch.close();
            }
            case "any_with" -> {
                var response = topic.requestAny(HEX.parseHex(words[1]), time(words[2]), words[3], words[4].isEmpty() ? null : time(words[4])).get();
                return response.getMember().getHex() + "," + HEX.formatHex(response.getContent());
            }
            case "to_neighbors" -> topic.broadcastNeighbors(HEX.parseHex(words[1])).get();
            case "holders" -> {
                MessageId sent = topic.post(HEX.parseHex(words[1])).get();
                topic.confirm(sent, 0, Duration.ofMinutes(20)).get();
                topic.holders(sent).get().forEach(member -> tell(id, "joined", member));
            }
            case "flush" -> topic.flush().get();
            case "delete_log" -> topic.deleteLog().get();
            case "cursor" -> {
                return String.valueOf(topic.cursorBefore(Long.parseLong(words[1])));
            }
            case "about" -> {
                var text = new StringBuilder(topic.getId().getHex() + "," + (topic.getProtocol().ordinal() + 1) + "," + topic.getMaxMessageSize());
                text.append("," + (topic.getState() == TopicState.JOINED) + "," + topic.getStats().getSent() + "," + topic.dhtHealth().get().getLookups());
                topic.getNeighbors().forEach(peer -> text.append("," + peer.getHex()));
                return text.toString();
            }
            case "mode" -> {
                Node node = nodes.get(name);
                switch (words[1]) {
                    case "network" -> node.networkChanged().get();
                    case "pause" -> node.pause().get();
                    case "suspend" -> node.suspend().get();
                    default -> node.resume().get();
                }
                return node.isPaused() + "," + node.isSuspended() + "," + node.stats().get().getTopics();
            }
            case "sync" -> {
                return String.valueOf(nodes.get(name).sync(time(words[1])).get());
            }
            case "sync_report" -> {
                var report = nodes.get(name).syncReport(time(words[1])).get();
                return report.getOutcome() + "," + report.getKeeperAnswered();
            }
            case "stolen" -> topic.removeStolen(new NodeId(words[1])).get();
            case "set", "delete" -> {
                Integer stores = words[2].isEmpty() ? null : Integer.valueOf(words[2]);
                Duration limit = Duration.ofMillis(Long.parseLong(words[3]));
                if (verb.equals("delete")) topic.delete(text(words[1]), stores, limit).get();
                var begun = Arrays.stream(words).skip(4).map(content -> topic.set(text(words[1]), HEX.parseHex(content), stores, limit));
                CompletableFuture.allOf(begun.toArray(CompletableFuture<?>[]::new)).get();
            }
            case "get" -> {
                Value value = topic.get(text(words[1]));
                if (value != null) tell(id, value);
            }
            case "values" -> {
                String filter = text(words[1]);
                var table = words[2].isEmpty() ? topic.localValues(filter) : topic.values(filter, Duration.ofMillis(Long.parseLong(words[2]))).get();
                table.values().forEach(value -> tell(id, value));
            }
            case "follow" -> follow(id, topic, text(words[1]));
            case "commit" -> topic.commit(Long.parseLong(words[1])).get();
            case "unconfirmed" -> {
                for (Upload it : topic.unconfirmed(Integer.parseInt(words[1])).get()) {
                    MessageId first = it.getId();
                    say(id, "item", first.getAuthor().getHex(), first.getSession(), first.getNumber(), HEX.formatHex(it.getNote()),
                            it.getSize(), it.getPublished(), it.getStored());
                }
            }
            case "send_file" -> topic.sendFile(words[1], HEX.parseHex(words[2])).get();
            case "save" -> save(id, queues.get(name), topics.get(words[1]), words[2], Integer.parseInt(words[3]));
            case "backup" -> topic.backup(words[1]).get();
            case "remove" -> topic.remove(new NodeId(words[1])).get();
            case "access" -> {
                AccessList list = words[1].isEmpty() ? topic.access() : topic.accessAfter(Long.parseLong(words[1])).get();
                var text = new StringBuilder(list.getVersion() + "," + list.getOwner().getHex() + "," + list.getHasConflict());
                list.getMembers().forEach(entry -> text.append("," + entry.getId().getHex() + "=" + entry.getRole().ordinal()));
                list.getRemoved().forEach(key -> text.append("," + key.getHex()));
                return text.toString();
            }
            case "path" -> {
                var path = nodes.get(name).path(new NodeId(words[1]));
                return path == null ? "none" : path.getRelayed() + "," + path.getRoundTrip().toMillis();
            }
            case "stop" -> nodes.get(name).closeAndWait().get();
            case "close" -> topic.closeAndWait().get();
            case "ticket" -> {
                return topic.ticket(true).getText();
            }
            case "join" -> {
                JoinOptions options = new JoinOptions();
                if (!words[3].isEmpty()) options.nick(words[3]);
                if (!words[4].isEmpty()) options.status(words[4].getBytes(UTF_8));
                if (words[5].equals("plain")) options.onRequest(this::handle);
                if (words[5].equals("cancelable")) options.onCancelableRequest(this::handle);
                topics.put(name, nodes.get(words[1]).joinWith(Ticket.of(words[2]), options).get());
            }
            case "joined" -> topic.joined().get();
            case "describe" -> {
                topic.setNick(words[1]);
                topic.setStatus(words[2].getBytes(UTF_8));
            }
            case "handle" -> {
                if (words[1].equals("plain")) topic.onRequest(this::handle);
                else topic.onCancelableRequest(this::handle);
            }
            case "members" -> topic.members().get().forEach(member -> tell(id, "joined", member));
            case "watch" -> watch(id, topic);
            case "broadcast" -> {
                var begun = Arrays.stream(words).skip(1).map(content -> topic.broadcast(HEX.parseHex(content)));
                CompletableFuture.allOf(begun.toArray(CompletableFuture<?>[]::new)).get();
            }
            case "confirm" -> {
                MessageId sent = topic.post(HEX.parseHex(words[1])).get();
                topic.confirm(sent, words[2].isEmpty() ? 1 : Integer.parseInt(words[2]), Duration.ofMillis(Long.parseLong(words[3]))).get();
            }
            case "subscribe" -> {
                Topic of = topics.get(words[1]);
                queues.put(name, words[2].isEmpty() ? of.subscribe() : of.subscribeAfter(Long.parseLong(words[2])));
            }
            case "stored" -> {
                Topic of = topics.get(words[1]);
                queues.put(name, words[2].equals("0") ? of.storedAfter() : of.storedAfter(Long.parseLong(words[2])));
            }
            case "read" -> {
                Event event;
                for (int left = Integer.parseInt(words[1]); left > 0 && (event = queues.get(name).take()) != null; ) {
                    tell(id, event);
                    if (event instanceof Event.Received) left--;
                }
            }
            case "consume" -> consume(id, topic, words[1], HEX.parseHex(words[2]));
            case "page" -> {
                Long cursor = words[1].isEmpty() ? null : Long.valueOf(words[1]);
                topic.storedBefore(cursor, Long.parseLong(words[2])).get().forEach(entry -> tell(id, entry));
            }
            case "request" -> {
                var response = topic.request(new NodeId(words[1]), HEX.parseHex(words[2]), Duration.ofMillis(Long.parseLong(words[3])));
                try {
                    return HEX.formatHex(response.get());
                } finally {
                    response.cancel(true);
                }
            }
            case "any" -> {
                var response = topic.requestAny(HEX.parseHex(words[1]), Duration.ofMillis(Long.parseLong(words[2])));
                try {
                    return response.get().getMember().getHex() + "," + HEX.formatHex(response.get().getContent());
                } finally {
                    response.cancel(true);
                }
            }
            case "busy" -> verdicts.get(name).completeExceptionally(new HandlerBusyException());
            case "answer" -> verdicts.get(name).complete(HEX.parseHex(words[1]));
            case "refuse" -> verdicts.get(name).completeExceptionally(new RequestException(RequestFailure.REFUSED, words[1]));
            case "fail" -> verdicts.get(name).completeExceptionally(new IllegalStateException(words[1]));
            default -> throw new IllegalArgumentException("unknown command " + verb);
        }
        return "";
    }

    private byte[] handle(Request request) throws Exception {
        String call = String.valueOf(calls.incrementAndGet());
        CompletableFuture<byte[]> verdict = new CompletableFuture<>();
        verdicts.put(call, verdict);
        say(0, "asked", call, request.getAuthor().getHex(), HEX.formatHex(request.getContent()));
        String end = "resumed";
        try {
            return verdict.get();
        } catch (ExecutionException failure) {
            throw (Exception) failure.getCause();
        } catch (InterruptedException interrupt) {
            end = "canceled";
            throw interrupt;
        } finally {
            say(0, end, call);
        }
    }

    private static void consume(String id, Topic topic, String style, byte[] failing) throws Exception {
        if (style.equals("loop")) {
            try (Events events = topic.subscribe()) {
                for (Event event : events.each()) handleEvent(id, topic, event, failing);
            } catch (UnsupportedOperationException expected) {
                // The scenario has seen the failing message.
            }
            return;
        }

        CompletableFuture<Void> ended = new CompletableFuture<>();
        topic.listen(new EventListener() {
            @Override
            public void onEvent(Event event) {
                handleEvent(id, topic, event, failing);
            }

            @Override
            public void onEnd() {
                ended.complete(null);
            }
        });
        ended.get();
    }

    private static void handleEvent(String id, Topic topic, Event event, byte[] failing) {
        if (!(event instanceof Event.Received received)) return;
        Message message = received.getMessage();
        boolean fails = Arrays.equals(message.getContent(), failing);
        if (!fails && message.getCursor() != null) topic.commit(message.getCursor()).join();
        tell(id, event);
        if (fails) throw new UnsupportedOperationException("the handler fails on purpose");
    }

    /** The consumer is not told of the end, so a queue shows it. No change may be printed after that. */
    private static void watch(String id, Topic topic) throws Exception {
        AtomicBoolean isOver = new AtomicBoolean();
        try (Events events = topic.subscribe()) {
            topic.onMemberChange(change -> {
                synchronized (isOver) {
                    if (isOver.get()) return;
                    if (change instanceof MemberChange.Joined joined) tell(id, "joined", joined.getMember());
                    if (change instanceof MemberChange.Changed changed) tell(id, "changed", changed.getMember());
                    if (change instanceof MemberChange.Left left) tell(id, "left", left.getMember());
                }
            });
            while (events.take() != null) continue;
        }
        synchronized (isOver) {
            isOver.set(true);
        }
    }

    /** Like `watch`, for values. */
    private static void follow(String id, Topic topic, String filter) throws Exception {
        AtomicBoolean isOver = new AtomicBoolean();
        try (Events events = topic.subscribe()) {
            topic.watch(filter, value -> {
                synchronized (isOver) {
                    if (!isOver.get()) tell(id, value);
                }
            });
            while (events.take() != null) continue;
        }
        synchronized (isOver) {
            isOver.set(true);
        }
    }

    private static Duration time(String word) {
        return Duration.ofMillis(Long.parseLong(word));
    }

    private static String report(Removal removal) {
        var text = new StringBuilder(removal.getKept() + "," + removal.isPending());
        removal.getUnanswered().forEach(keeper -> text.append("," + keeper.getHex()));
        return text.toString();
    }

    private static String text(String word) {
        return new String(HEX.parseHex(word), UTF_8).replace('\ufffd', '\ud800');
    }

    private static void save(String id, Events events, Topic topic, String folder, int count) throws Exception {
        Event event;
        for (int left = count; left > 0 && (event = events.take()) != null; ) {
            if (!(event instanceof Event.Received received)) continue;
            SavedFile file = topic.savePiece(received.getMessage(), folder).get();
            if (file == null) say(id, "item none");
            else say(id, "item piece", HEX.formatHex(file.getNote()), file.getSize(), file.getSaved(), file.getPath());
            left--;
        }
    }

    private static void tell(String id, Value value) {
        String content = value.getContent() == null ? "deleted" : HEX.formatHex(value.getContent());
        say(id, "item", HEX.formatHex(value.getKey().getBytes(UTF_8)), content, value.getAuthor().getHex(), value.getSentAt().toEpochMilli(),
                value.getReplayed());
    }

    private static void tell(String id, Event event) {
        if (event instanceof Event.Received received) {
            Message m = received.getMessage();
            say(id, "item message", m.getAuthor().getHex(), m.getNumber(), m.getCursor(), HEX.formatHex(m.getContent()), m.getSession(),
                    m.getSentAt().toEpochMilli(), m.getDeliveredFrom().getHex(), m.getSigned(), m.getReplayed(), m.getLate(), m.getDirect(),
                    m.getScope() == MessageScope.NEIGHBORS);
        }
        if (event instanceof Event.Lagged lagged) say(id, "item lagged", lagged.getMissed());
        if (event instanceof Event.Missed missed) {
            say(id, "item missed", missed.getCount(), missed.getAuthor().getHex(), missed.getFirst(), missed.getSession());
        }
    }

    private static void tellState(String id, Event event) {
        if (event instanceof Event.NeighborUp up) say(id, "item up", up.getPeer().getHex());
        if (event instanceof Event.NeighborDown down) say(id, "item down", down.getPeer().getHex());
        if (event instanceof Event.StateChanged changed) say(id, "item state", changed.getState() == TopicState.JOINED);
        if (event instanceof Event.HistoryEnd) say(id, "item history_end");
        if (event instanceof Event.KeyInUse) say(id, "item key_in_use");
    }

    private static void tell(String id, String kind, Member member) {
        long since = member.getSince() == null ? 0 : member.getSince().toEpochMilli();
        say(id, "item", kind, member.getId().getHex(), member.getNick(), new String(member.getStatus(), UTF_8), since);
    }

    private static void say(Object... words) {
        OUT.println(Arrays.stream(words).map(word -> Objects.toString(word, "")).collect(Collectors.joining(" ")));
    }
}
