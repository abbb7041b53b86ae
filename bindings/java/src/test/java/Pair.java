import dtt.Event;
import dtt.Events;
import dtt.Message;
import dtt.Node;
import dtt.SecretRotation;
import dtt.Testnet;
import dtt.Topic;
import dtt.TopicConfig;

/** Two nodes that are neighbors on a topic. All of them use one DHT of this process. */
record Pair(Node alice, Node bob, Topic hers, Topic his) implements AutoCloseable {
    static final Testnet TESTNET = Testnet.start().join();

    static Pair on(String name, TopicConfig config, SecretRotation rotation) {
        // Both close at once, so neither may be left to acknowledge the other's last message.
        var options = TESTNET.nodeConfig().toBuilder().topics(topics -> topics.delivery(delivery -> delivery.confirmOnClose(false))).build();
        Node alice = Node.spawn(options).join();
        Node bob = Node.spawn(options).join();
        Topic hers = alice.join(name, "secret", config, rotation).join();
        Topic his = bob.join(name, "secret", config, rotation).join();
        hers.joined().join();
        his.joined().join();
        return new Pair(alice, bob, hers, his);
    }

    static Pair on(String name) {
        return on(name, null, null);
    }

    /** The next message. */
    static Message message(Events events) {
        for (Event event : events.each()) {
            if (event instanceof Event.Received received) return received.getMessage();
        }
        throw new AssertionError("the topic is closed");
    }

    @Override
    public void close() {
        alice.close();
        bob.close();
    }
}
