import dtt.Event;
import dtt.Events;
import dtt.Message;
import dtt.MessageId;
import dtt.Node;
import dtt.NodeConfig;
import dtt.NodeId;
import dtt.SavedFile;
import dtt.Ticket;
import dtt.Topic;
import dtt.Value;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** The member of breadth.py that uses Java. orders.py describes what it does. */
public final class Member {
    private static final int DIGITS = 16;
    private static final int PAGE = 50;

    private Node node;
    private Topic topic;
    private Events events;

    /** What an order does with each of its numbers. */
    private interface Step {
        void run(int number) throws Exception;
    }

    /** All contents of an order share its buffer, since they differ only in their digits. */
    private record Order(String name, int first, int count, byte[] buffer, String text) {
        static Order parse(String line) {
            String[] words = line.split(" ", 5);
            byte[] buffer = new byte[Integer.parseInt(words[3])];
            Arrays.fill(buffer, (byte) '.');
            return new Order(words[0], Integer.parseInt(words[1]), Integer.parseInt(words[2]), buffer, words[4]);
        }

        void forEach(Step step) throws Exception {
            for (int number = first; number < first + count; number++) {
                step.run(number);
            }
        }

        byte[] content(int number) {
            int rest = number;
            for (int place = DIGITS - 1; place >= 0; place--) {
                buffer[place] = (byte) ('0' + rest % 10);
                rest /= 10;
            }
            return buffer;
        }

        String key(int number) {
            return text + "/" + number;
        }

        void check(int number, byte[] found) {
            require(Arrays.equals(found, content(number)), "a content is missing or wrong");
        }

        /** Expects exactly so many messages, in order. */
        void checkRun(Iterable<Event> stored, int length) {
            int number = first;
            for (Event event : stored) {
                require(event instanceof Event.Received, "the log has a gap");
                check(number, ((Event.Received) event).getMessage().getContent());
                number++;
            }
            require(number == first + length, "the log has a wrong number of messages");
        }

        /** Checks a value, which may come in any order, but only once. */
        void tickOff(BitSet seen, Value value) {
            int number = Integer.parseInt(value.getKey().substring(text.length() + 1));
            require(number >= first && number < first + count && !seen.get(number), "a key is unknown, or came twice");
            seen.set(number);
            check(number, value.getContent());
        }
    }

    private static void require(boolean holds, String complaint) {
        if (!holds) {
            throw new IllegalStateException(complaint);
        }
    }

    private Message nextMessage() throws Exception {
        while (true) {
            Event event = events.take();
            if (event instanceof Event.Received received) {
                return received.getMessage();
            }
            require(event != null, "the queue has ended");
            require(!(event instanceof Event.Lagged || event instanceof Event.Missed), "messages were lost");
        }
    }

    private Message expect(Order order, int number) throws Exception {
        Message message = nextMessage();
        order.check(number, message.getContent());
        return message;
    }

    private void readStored(Order order) throws Exception {
        try (Events stored = topic.storedAfter()) {
            order.checkRun(stored.each(), order.count());
        }
    }

    private void list(Order order) {
        BitSet seen = new BitSet();
        for (Value value : topic.values(order.text() + "/#").join().values()) {
            order.tickOff(seen, value);
        }
        require(seen.cardinality() == order.count(), "values are missing");
    }

    /** The listener only queues the values, since an exception on its thread would not end the process. */
    private void watch(Order order) throws Exception {
        BitSet seen = new BitSet();
        BlockingQueue<Value> changes = new LinkedBlockingQueue<>();
        AutoCloseable watching = topic.watch(order.text() + "/#", changes::add);
        order.forEach(turn -> order.tickOff(seen, changes.take()));
        watching.close();
    }

    private String saveFile(String folder) throws Exception {
        while (true) {
            SavedFile saved = topic.savePiece(nextMessage(), folder).join();
            if (saved != null && saved.getPath() != null) {
                return saved.getPath();
            }
        }
    }

    /** Carries out an order, and returns its result. */
    private String obey(Order order) throws Exception {
        switch (order.name()) {
            case "create" -> {
                return Ticket.create().getText();
            }
            case "open" -> {
                NodeConfig config = NodeConfig.builder().build().withOptions(order.text());
                node = Node.spawn(config).join();
                return node.getId().getHex();
            }
            case "join" -> {
                topic = node.join(Ticket.of(order.text())).join();
                return topic.ticket(true).getText();
            }
            case "save_file" -> {
                return saveFile(order.text());
            }
            case "joined" -> topic.joined().join();
            case "subscribe" -> events = topic.subscribe();
            case "flush" -> topic.flush().join();
            case "close" -> node.closeAndWait().join();
            case "read_stored" -> readStored(order);
            case "backup" -> topic.backup(order.text()).join();
            case "list" -> list(order);
            case "watch" -> watch(order);
            case "serve" -> topic.onRequest(request -> request.getContent());
            case "send_file" -> topic.sendFile(order.text()).join();
            default -> order.forEach(stepOf(order));
        }
        return "";
    }

    private Step stepOf(Order order) {
        return switch (order.name()) {
            case "send" -> number -> topic.broadcast(order.content(number)).join();
            case "receive" -> number -> expect(order, number);
            case "ping" -> number -> {
                topic.broadcast(order.content(number)).join();
                expect(order, number);
            };
            case "pong" -> number -> {
                expect(order, number);
                topic.broadcast(order.content(number)).join();
            };
            case "confirm" -> number -> {
                MessageId posted = topic.post(order.content(number)).join();
                topic.confirm(posted, 1).join();
            };
            case "consume" -> number -> {
                Message message = expect(order, number);
                topic.commit(message.getCursor()).join();
            };
            case "read_page" -> turn -> {
                List<Event> page = topic.storedBefore(null, PAGE).join();
                order.checkRun(page, PAGE);
            };
            case "set" -> number -> topic.set(order.key(number), order.content(number)).join();
            case "get" -> number -> order.check(number, topic.get(order.key(number)).getContent());
            case "find" -> number -> {
                String key = order.key(number);
                Value value = topic.values(key).join().get(key);
                order.check(number, value.getContent());
            };
            case "request" -> number -> {
                byte[] answer = topic.request(new NodeId(order.text()), order.content(number)).join();
                order.check(number, answer);
            };
            case "members" -> turn -> {
                List<dtt.Member> members = topic.members().join();
                require(members.size() == 1, "the list does not have one member");
                require(members.get(0).getId().getHex().equals(order.text()), "the list has a wrong member");
            };
            default -> throw new IllegalArgumentException("unknown order: " + order.name());
        };
    }

    public static void main(String[] arguments) throws Exception {
        // A thread of the library could otherwise keep the process alive after a complaint.
        Thread.currentThread().setUncaughtExceptionHandler((thread, problem) -> {
            problem.printStackTrace();
            Runtime.getRuntime().halt(1);
        });

        Member member = new Member();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            String result = member.obey(Order.parse(line));
            System.out.println(result);
        }
    }
}
