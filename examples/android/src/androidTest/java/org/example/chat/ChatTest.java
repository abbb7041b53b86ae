package org.example.chat;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertNotNull;
import static org.junit.Assert.assertTrue;

import dtt.Testnet;
import java.io.File;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.TemporaryFolder;

/** The smoke test of the AAR on an emulator. Robolectric runs it too. */
public class ChatTest {
    @Rule public final TemporaryFolder folders = new TemporaryFolder();

    @Test
    public void twoChatsTalkAndOneRestartsWithItsKeyAndLog() throws Exception {
        File hers = folders.newFolder();
        try (Testnet testnet = Testnet.start().join(); Chat bob = new Chat(folders.newFolder(), testnet.nodeConfig(), "test", "secret")) {
            BlockingQueue<String> heard = new LinkedBlockingQueue<>();
            bob.read(heard::add);
            String first;
            try (Chat alice = new Chat(hers, testnet.nodeConfig(), "test", "secret")) {
                alice.send("hello").join();
                first = heard.poll(120, TimeUnit.SECONDS);
                assertNotNull(first);
            }
            try (Chat alice = new Chat(hers, testnet.nodeConfig(), "test", "secret")) {
                BlockingQueue<String> logged = new LinkedBlockingQueue<>();
                alice.read(logged::add);
                assertEquals(first, logged.poll(120, TimeUnit.SECONDS));
                alice.send("again").join();
                assertEquals(first.replace("hello", "again"), heard.poll(120, TimeUnit.SECONDS));
                // A busy machine may need more than one attempt.
                boolean isDone = false;
                for (int attempt = 0; attempt < 6 && !isDone; attempt++) isDone = alice.refresh().join();
                assertTrue(isDone);
            }
        }
    }
}
