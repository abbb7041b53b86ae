package org.example.chat;

import android.content.Context;
import dtt.NodeConfig;
import java.io.File;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/** The process's one chat, for the activity and the job. Change the topic and the secret: whoever has this source can read along. */
final class SharedChat {
    static final String TOPIC = "my-topic";
    static final String SECRET = "our secret";
    static NodeConfig config = NodeConfig.builder().build();

    private static CompletableFuture<Chat> chat;

    private SharedChat() {}

    /** Opens it on first use. Application.onCreate is no place for that, since it runs in each of an app's processes. */
    static synchronized CompletableFuture<Chat> get(Context context) {
        if (chat == null || chat.isCompletedExceptionally()) {
            File folder = context.getNoBackupFilesDir();
            chat = inBackground(() -> new Chat(folder, config, TOPIC, SECRET).followLifecycle());
        }
        return chat;
    }

    static <T> CompletableFuture<T> inBackground(Callable<T> call) {
        return CompletableFuture.supplyAsync(() -> {
            try {
                return call.call();
            } catch (Exception failed) {
                throw new CompletionException(failed);
            }
        });
    }
}
