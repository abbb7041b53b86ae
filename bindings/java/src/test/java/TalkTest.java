import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dtt.DttException;
import dtt.ErrorKind;
import dtt.Event;
import dtt.Events;
import dtt.JoinOptions;
import dtt.LogLevel;
import dtt.Log;
import dtt.Message;
import dtt.MessageId;
import dtt.Node;
import dtt.Rotation;
import dtt.SecretKey;
import dtt.Ticket;
import dtt.Topic;
import dtt.TopicConfig;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletionException;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** What a Java program does with a topic. The limit is one that only a defect reaches. */
@Timeout(400)
class TalkTest {
    private static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    private static <T extends Throwable> T fails(Class<T> kind, Runnable call) {
        return assertInstanceOf(kind, assertThrows(CompletionException.class, call::run).getCause());
    }

    @Test
    void aSuspendedNodeSyncsAndStaysSuspended() throws Exception {
        try (Pair pair = Pair.on("suspended"); Events events = pair.his().subscribe()) {
            pair.hers().broadcast("before").join();
            assertEquals("before", Pair.message(events).getText());
            pair.bob().suspend().join();
            pair.hers().broadcast("meanwhile").join();
            assertFalse(pair.alice().sync(Duration.ofMillis(10)).join());
            assertTrue(pair.bob().sync(Duration.ofSeconds(120)).join());
            assertTrue(pair.bob().isSuspended());
            assertEquals("meanwhile", Pair.message(events).getText());
        }
    }

    @Test
    void twoNodesTalk() throws Exception {
        try (Pair pair = Pair.on("talk"); Events events = pair.his().subscribe()) {
            pair.hers().broadcast("hello").join();
            pair.hers().broadcast(bytes("again")).join();
            Message message = Pair.message(events);
            assertEquals("hello", message.getText());
            assertEquals(pair.alice().getId(), message.getAuthor());
            assertEquals(0L, message.getNumber());
            assertEquals(1L, Pair.message(events).getNumber());
            assertTrue(pair.his().getStats().getReceived() >= 2);
            assertTrue(pair.his().getStats().getFirstNeighbor().compareTo(Duration.ZERO) > 0);
            Ticket ticket = Ticket.of(pair.hers().ticket().getText());
            assertEquals(pair.hers().getId(), pair.alice().join(ticket).join().getId());
            pair.his().closeAndWait().join();
            while (events.take() != null) continue;
            assertNull(events.poll(Duration.ofDays(1)), "at the end it does not wait");
        }
    }

    @Test
    void aListenerGetsTheEvents() throws Exception {
        try (Pair pair = Pair.on("listener")) {
            BlockingQueue<String> heard = new LinkedBlockingQueue<>();
            AutoCloseable listening = pair.his().onEvent(event -> {
                if (event instanceof Event.Received received) heard.add(received.getMessage().getText());
            });
            pair.hers().broadcast("to a listener").join();
            assertEquals("to a listener", heard.take());
            listening.close();
        }
    }

    @Test
    void aProgramGoesOnWhereItStopped(@TempDir Path folder) throws Exception {
        TopicConfig config = TopicConfig.builder().log(log -> log.path(folder.resolve("log").toString())).build();
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig()).join()) {
            Topic topic = node.join("remembers", "secret", config).join();
            MessageId id = topic.post(bytes("one")).join();
            topic.broadcast("two").join();
            topic.closeAndWait().join();
            Topic again = node.joinWith("remembers", "secret", new JoinOptions().config(config)).join();
            long cursor;
            try (Events all = again.subscribeAfter(0)) {
                Message first = Pair.message(all);
                assertEquals("one", first.getText());
                assertEquals(id.getSession(), first.getSession());
                cursor = first.getCursor();
            }
            try (Events rest = again.subscribeAfter(cursor)) {
                assertEquals("two", Pair.message(rest).getText());
            }
            assertEquals(cursor, again.cursorBefore(1));
            node.closeAndWait().join();
        }
    }

    @Test
    void aSecondLoopOfANamedReaderBeginsAfterTheLastCommit(@TempDir Path folder) throws Exception {
        Node node = Node.spawn(Pair.TESTNET.nodeConfig().withOptions("log.reader=printer,log.path=" + folder.resolve("log"))).join();
        Topic topic = node.join(Ticket.create()).join();
        for (String text : Arrays.asList("committed", "fails", "behind")) topic.broadcast(text).join();

        Events events = topic.subscribe();
        topic.commit(Pair.message(events).getCursor()).join();
        assertEquals("fails", Pair.message(events).getText());
        assertEquals("fails", Pair.message(events).getText());
        node.closeAndWait().join();
    }

    @Test
    void cancelingTheFutureEndsTheWaitForAnAcknowledgment() throws Exception {
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig().withOptions("close_timeout=20min")).join()) {
            Topic topic = node.join(Ticket.create()).join();
            Events events = topic.subscribe();
            topic.broadcast("unheard").join();
            assertTrue(topic.closeAndWait().cancel(true));
            while (events.take() != null) continue;
            assertNull(topic.getState());
        }
    }

    @Test
    void aTrimmedLogIsReadInBothDirectionsAndDeleted(@TempDir Path folder) throws Exception {
        TopicConfig config = TopicConfig.builder().log(log -> log.path(folder.resolve("log").toString()).size(20_000)).build();
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig()).join()) {
            Topic first = node.join("trimmed", "secret", config).join();
            for (int count = 0; count < 39; count++) first.broadcast(new byte[1000]).join();
            MessageId last = first.post(bytes("last")).join();
            first.flush().join();
            first.closeAndWait().join();
            Topic topic = node.join("trimmed", "secret", config).join();
            int messages = 0;
            try (Events all = topic.storedAfter(0)) {
                assertEquals(last.getSession(), assertInstanceOf(Event.Missed.class, all.take()).getSession());
                for (Event event : all.each()) if (event instanceof Event.Received) messages++;
            }
            for (Long cursor = null; messages > 0; messages--) {
                cursor = assertInstanceOf(Event.Received.class, topic.storedBefore(cursor, 1).join().get(0)).getMessage().getCursor();
            }
            topic.deleteLog().join();
            assertTrue(node.join("trimmed", "secret", config).join().storedBefore(null, 4).join().isEmpty());
            node.closeAndWait().join();
        }
    }

    @Test
    void aRotationOfItsOwn() {
        AtomicInteger calls = new AtomicInteger();
        Rotation rotation = (topic, minute, hash) -> {
            calls.incrementAndGet();
            byte[] seed = hash.clone();
            seed[0] ^= (byte) minute;
            return seed;
        };
        try (Pair pair = Pair.on("rotation", null, rotation)) {
            assertTrue(pair.hers().isJoined());
            assertTrue(calls.get() > 0);
        }
    }

    @Test
    void errorsSayWhatIsWrong() throws Exception {
        DttException wrong = assertThrows(DttException.class, () -> SecretKey.of(new byte[31]));
        assertEquals(ErrorKind.INVALID_ARGUMENT, wrong.getKind());
        Exception negative = assertThrows(IllegalArgumentException.class, () -> TopicConfig.builder().eventCapacity(-1));
        assertEquals("eventCapacity: -1 is given, 0 to 4294967295 are allowed", negative.getMessage());
        wrong = assertThrows(DttException.class, () -> Pair.TESTNET.nodeConfig().withOptions("dht.retries=none"));
        assertTrue(wrong.getMessage().contains("dht.retries"), wrong::toString);
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig()).join()) {
            Topic alone = node.join("nobody else", "secret").join();
            DttException late = fails(DttException.class, () -> alone.joined(Duration.ofMillis(50)).join());
            assertEquals(ErrorKind.TIMEOUT, late.getKind());
            JoinOptions hasty = new JoinOptions().timeout(Duration.ofMillis(50));
            assertEquals(ErrorKind.TIMEOUT, fails(DttException.class, () -> node.joinWith("nobody", "secret", hasty).join()).getKind());
            byte[] large = new byte[alone.getMaxMessageSize() + 1];
            Arrays.fill(large, (byte) 1);
            assertEquals(2, fails(DttException.class, () -> alone.broadcast(large).join()).getCode());
        }
    }

    @Test
    void theLogIsHeard() throws Exception {
        BlockingQueue<String> lines = new LinkedBlockingQueue<>();
        Log.onLine(LogLevel.DEBUG, (level, target, text) -> lines.add(target));
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig()).join()) {
            while (!lines.take().startsWith("dtt")) continue;
            assertFalse(node.isClosed());
        } finally {
            Log.onLine(LogLevel.OFF, (level, target, text) -> { });
        }
    }
}
