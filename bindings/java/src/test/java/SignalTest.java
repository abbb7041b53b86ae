import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** A child process inherits the signal mask of its thread, and Java cannot reset that. */
@Timeout(400)
class SignalTest {
    private static final int ENDED_BY_SIGALRM = 128 + 14;

    @Test
    void aProcessThatAHandlerStartsGetsItsSignals() throws Exception {
        try (Pair pair = Pair.on("signals")) {
            // A shell may clear its mask.
            var child = new ProcessBuilder("python3", "-c", "import signal; signal.raise_signal(signal.SIGALRM)");
            pair.his().onRequest(request -> new byte[] {(byte) child.start().waitFor()});
            byte[] status = pair.hers().request(pair.bob().getId(), "start").join();
            assertEquals(ENDED_BY_SIGALRM, Byte.toUnsignedInt(status[0]));
        }
    }
}
