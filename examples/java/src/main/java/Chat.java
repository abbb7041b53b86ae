import dtt.DttException;
import dtt.ErrorKind;
import dtt.Event;
import dtt.Message;
import dtt.Node;
import dtt.NodeConfig;
import dtt.Testnet;
import dtt.Topic;
import dtt.TopicState;
import java.io.BufferedReader;
import java.io.InputStreamReader;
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
        System.out.println("I am " + node.getId().getShort());
        topic.onEvent(Chat::show);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            try {
                topic.broadcast(line).join();
            } catch (CompletionException failed) {
                System.out.println("not sent: " + failed.getCause().getMessage());
            }
        }
        node.closeAndWait().join();
    }

    private static void show(Event event) {
        if (event instanceof Event.NeighborUp up) {
            System.out.println("* met " + up.getPeer().getShort());
        } else if (event instanceof Event.NeighborDown down) {
            System.out.println("* lost " + down.getPeer().getShort());
        } else if (event instanceof Event.Received received) {
            Message message = received.getMessage();
            // A topic of protocol version 1 does not say who wrote a message.
            String author = message.getAuthor() == null ? "somebody" : message.getAuthor().getShort();
            System.out.println(author + (message.getReplayed() ? ", earlier" : "") + ": " + message.getText());
        } else if (event instanceof Event.Missed missed) {
            System.out.println("* " + missed.getCount() + " messages of " + missed.getAuthor().getShort() + " are missing");
        } else if (event instanceof Event.Lagged lagged) {
            System.out.println("* too slow: " + (lagged.getMissed() == null ? "" : lagged.getMissed() + " ") + "events are missing");
        } else if (event instanceof Event.StateChanged changed) {
            System.out.println("* " + WORDS.get(changed.getState()));
        } else if (event == Event.KeyInUse.INSTANCE) {
            System.out.println("* another process uses this key");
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
