import dtt.DttException;
import dtt.ErrorKind;
import dtt.Event;
import dtt.Message;
import dtt.Node;
import dtt.NodeConfig;
import dtt.Testnet;
import dtt.Topic;
import dtt.TopicState;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletionException;

/** A chat: run it twice with the same topic and secret. With `DTT_BOOTSTRAP` set it is on a testnet. `DTT_CONFIG` sets options. */
public final class Chat {
    private static final Map<TopicState, String> WORDS =
            Map.of(TopicState.LOOKING_UP, "Looking for others", TopicState.JOINED, "Joined", TopicState.ALONE, "Alone");

    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 2) {
            System.err.println("usage: chat TOPIC SECRET");
            System.exit(2);
        }
        try {
            chat(arguments[0], arguments[1]);
        } catch (CompletionException failed) {
            end(failed.getCause());
        } catch (DttException error) {
            end(error);
        }
    }

    private static void chat(String name, String secret) throws Exception {
        Node node = Node.spawn(config()).join();
        Topic topic = node.join(name, secret).join();
        IO.println("I am " + node.getId().getShort());
        topic.onEvent(Chat::show);
        for (String line; (line = IO.readln()) != null; ) {
            try {
                topic.broadcast(line).join();
            } catch (CompletionException failed) {
                IO.println("not sent: " + failed.getCause().getMessage());
            }
        }
        node.closeAndWait().join();
    }

    private static void show(Event event) {
        switch (event) {
            case Event.NeighborUp up -> IO.println("* met " + up.getPeer().getShort());
            case Event.NeighborDown down -> IO.println("* lost " + down.getPeer().getShort());
            case Event.Received received -> {
                Message message = received.getMessage();
                // A topic of protocol version 1 does not say who wrote a message.
                String author = message.getAuthor() == null ? "somebody" : message.getAuthor().getShort();
                IO.println(author + (message.getReplayed() ? ", earlier" : "") + ": " + message.getText());
            }
            case Event.Missed missed ->
                IO.println("* " + missed.getCount() + " messages of " + missed.getAuthor().getShort() + " are missing");
            case Event.Lagged lagged ->
                IO.println("* too slow: " + (lagged.getMissed() == null ? "" : lagged.getMissed() + " ") + "events are missing");
            case Event.StateChanged changed -> IO.println("* " + WORDS.get(changed.getState()));
            case Event.KeyInUse _ -> IO.println("* another process uses this key");
            default -> { }
        }
    }

    /** The public network, or the testnet that `DTT_BOOTSTRAP` names, with the options in `DTT_CONFIG`. */
    private static NodeConfig config() throws DttException {
        String bootstrap = System.getenv().getOrDefault("DTT_BOOTSTRAP", "");
        NodeConfig config = bootstrap.isEmpty() ? NodeConfig.builder().build() : Testnet.nodeConfig(List.of(bootstrap.split(",")));
        // The room may be empty, so closing does not wait until somebody has the last line.
        return config.toBuilder()
                .topics(topics -> topics.delivery(delivery -> delivery.history(20).confirmOnClose(false)))
                .build()
                .withOptions(System.getenv().getOrDefault("DTT_CONFIG", ""));
    }

    private static void end(Throwable error) {
        System.err.println(error.getMessage());
        System.exit(error instanceof DttException wrong && wrong.getKind() == ErrorKind.INVALID_ARGUMENT ? 2 : 1);
    }
}
