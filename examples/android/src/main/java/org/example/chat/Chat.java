package org.example.chat;

import android.util.AtomicFile;
import dtt.AndroidLifecycle;
import dtt.DttException;
import dtt.Event;
import dtt.Events;
import dtt.Node;
import dtt.NodeConfig;
import dtt.SecretKey;
import dtt.Topic;
import dtt.TopicConfig;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A member of one topic, which keeps its identity and the messages in a folder. */
public final class Chat implements AutoCloseable {
    private final Node node;
    private final Topic topic;

    /** It blocks, so call it off the main thread. The folder must be excluded from backups: two phones must not share a key. */
    public Chat(File folder, NodeConfig config, String name, String secret) throws IOException, DttException {
        node = Node.spawn(config.toBuilder().secretKey(key(folder)).stateDir(new File(folder, "state").getPath()).build()).join();
        try {
            TopicConfig logged = TopicConfig.builder().log(log -> log.path(new File(folder, "chat.log").getPath())).build();
            topic = node.join(name, secret, logged).join();
        } catch (RuntimeException failed) {
            node.close();
            throw failed;
        }
    }

    private static SecretKey key(File folder) throws IOException, DttException {
        AtomicFile file = new AtomicFile(new File(folder, "key"));
        if (file.getBaseFile().length() > 0) return SecretKey.of(file.readFully());
        SecretKey key = SecretKey.generate();
        FileOutputStream out = file.startWrite();
        out.write(key.getBytes());
        file.finishWrite(out);
        return key;
    }

    /** When the app goes to the background, the node sends what is pending and is suspended. */
    public Chat followLifecycle() {
        AndroidLifecycle.follow(node);
        return this;
    }

    /** For a periodic worker: fetches what was said while the app was in the background. The result says whether that is all. */
    public CompletableFuture<Boolean> refresh() {
        return node.sync(Duration.ofSeconds(20));
    }

    /** Shows the last 100 messages and then each new one, this member's too, on a thread of its own. Closing the result ends it. */
    public Events read(Consumer<String> show) throws DttException {
        Events events = topic.subscribeAfter(topic.cursorBefore(100));
        new Thread(() -> {
            for (Event event : events.each()) {
                if (event instanceof Event.Received received) {
                    show.accept(received.getMessage().getAuthor().getShort() + ": " + received.getMessage().getText());
                }
            }
        }).start();
        return events;
    }

    public CompletableFuture<Void> send(String text) {
        return topic.broadcast(text);
    }

    @Override
    public void close() {
        node.closeAndWait().join();
    }
}
