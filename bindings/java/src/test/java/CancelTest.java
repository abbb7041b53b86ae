import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dtt.Event;
import dtt.Events;
import dtt.Node;
import dtt.Topic;
import java.time.Duration;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Whatever ends a wait: it ends at once, and no event is lost. */
@Timeout(400)
class CancelTest {
    private static final int MESSAGES = 200;

    private interface Wait {
        /** An event, or null if the wait ended without one. */
        Event event(Events events, int round) throws Exception;
    }

    /** All numbers come in order while waits end again and again. */
    private static void losesNothing(String name, Wait wait) throws Exception {
        try (Pair pair = Pair.on(name); Events events = pair.his().subscribe()) {
            CompletableFuture<Void> sending = CompletableFuture.runAsync(() -> {
                for (int n = 0; n < MESSAGES; n++) pair.hers().broadcast(Integer.toString(n)).join();
            });
            int next = 0;
            int ended = 0;
            for (int round = 0; next < MESSAGES; round++) {
                Event event = wait.event(events, round);
                if (event == null) ended++;
                if (event instanceof Event.Received received) assertEquals(Integer.toString(next++), received.getMessage().getText());
                assertFalse(event instanceof Event.Lagged);
            }
            sending.join();
            assertTrue(ended > 0, "no wait ended early");
        }
    }

    @Test
    void aCancelledFuture() throws Exception {
        losesNothing("cancelled", (events, round) -> {
            CompletableFuture<Event> next = events.next();
            for (int spin = 0; spin < round % 50 * 20 && !next.isDone(); spin++) Thread.onSpinWait();
            return next.cancel(true) ? null : next.get();
        });
    }

    @Test
    void aFutureWithALimit() throws Exception {
        losesNothing("limit", (events, round) -> {
            try {
                return events.next().orTimeout(round % 300, TimeUnit.MICROSECONDS).join();
            } catch (CompletionException late) {
                return null;
            }
        });
    }

    @Test
    void aPollThatIsOver() throws Exception {
        losesNothing("poll", (events, round) -> events.poll(Duration.ofNanos(round % 300 * 1000)));
    }

    @Test
    void aCancelledCallEnds() throws Exception {
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig()).join()) {
            Topic alone = node.join("cancelled call", "secret").join();
            CompletableFuture<Void> joined = alone.joined();
            assertTrue(joined.cancel(true));
            assertThrows(CancellationException.class, joined::join);
        }
    }
}
