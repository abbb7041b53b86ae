import dtt.Event;
import dtt.Events;

/** For `tools/test/windows`: two nodes hear each other. */
public class Meet {
    public static void main(String[] arguments) throws Exception {
        try (Pair pair = Pair.on("windows"); Events events = pair.his().subscribe()) {
            pair.hers().broadcast("hello from " + System.getProperty("os.name")).join();
            for (Event event : events.each()) {
                if (event instanceof Event.Received received) {
                    System.out.println(received.getMessage().getText());
                    break;
                }
            }
        }
        // The testnet has threads of its own.
        System.exit(0);
    }
}
