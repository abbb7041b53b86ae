import dtt.Event;
import dtt.Node;
import dtt.Testnet;
import dtt.Topic;
import dtt.TopicState;
import dtt.TopicStats;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;

/**
 * A peer of `make demo-all`: it greets twice a second, prints a line for each thing that happens (`published`, `found`, `dialed`,
 * `joined`, `heard NAME`), and ends when its input ends.
 */
public final class DemoPeer {
    private final Set<String> told = new HashSet<>();
    private final Semaphore joined = new Semaphore(0);
    private final Topic topic;

    private DemoPeer(Topic topic) {
        this.topic = topic;
    }

    public static void main(String[] arguments) throws Exception {
        String secret = System.getenv("DTT_DEMO_SECRET");
        if (arguments.length != 3 || secret == null) {
            System.err.println("usage: DTT_DEMO_SECRET=... demo-peer NAME TOPIC BOOTSTRAP");
            System.exit(2);
        }
        // The other peers may have ended before the last greeting.
        var config = Testnet.nodeConfig(List.of(arguments[2].split(","))).withOptions("delivery.confirm_on_close=false");
        Node node = Node.spawn(config).join();
        DemoPeer peer = new DemoPeer(node.join(arguments[1], secret).join());
        ScheduledExecutorService threads = Executors.newScheduledThreadPool(2);
        threads.scheduleWithFixedDelay(peer::tellFirsts, 0, 10, TimeUnit.MILLISECONDS);
        peer.topic.onEvent(peer::tell);
        threads.execute(() -> peer.greet(arguments[0]));
        while (System.in.read() != -1) continue;
        threads.shutdownNow();
        node.closeAndWait().join();
        System.exit(0);
    }

    private void greet(String name) {
        try {
            for (int round = 0; ; round++) {
                topic.broadcast(name + " " + round).get();
                // Whoever just joined has heard nothing yet.
                joined.tryAcquire(500, TimeUnit.MILLISECONDS);
            }
        } catch (InterruptedException | java.util.concurrent.ExecutionException end) {
            // The program ends.
        }
    }

    private void tell(Event event) {
        if (event instanceof Event.StateChanged changed && changed.getState() == TopicState.JOINED) {
            tell("joined");
            joined.release();
        } else if (event instanceof Event.Received received) {
            tell("heard " + received.getMessage().getText().split(" ")[0]);
        }
    }

    private void tellFirsts() {
        TopicStats stats = topic.getStats();
        if (stats.getFirstStore() != null) tell("published");
        if (stats.getFirstRecord() != null) tell("found");
        if (stats.getFirstDial() != null) tell("dialed");
    }

    /** Tells what has happened for the first time. */
    private synchronized void tell(String what) {
        if (told.add(what)) System.out.println(what);
    }
}
