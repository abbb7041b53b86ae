package org.example.chat;

import android.app.Activity;
import android.os.Bundle;
import android.view.inputmethod.EditorInfo;
import android.widget.ArrayAdapter;
import android.widget.EditText;
import android.widget.LinearLayout;
import android.widget.ListView;
import dtt.Events;
import dtt.NodeConfig;
import java.io.File;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/** The chat's screen. Change the topic and the secret: whoever has this source can read along. */
public final class ChatActivity extends Activity {
    /** It outlives the activity. Application.onCreate is no place for it, since that runs in each of an app's processes. */
    private static CompletableFuture<Chat> chat;

    private ArrayAdapter<String> lines;
    private CompletableFuture<Events> reading;

    @Override
    protected void onCreate(Bundle state) {
        super.onCreate(state);
        if (chat == null || chat.isCompletedExceptionally()) chat = open(getNoBackupFilesDir());
        lines = new ArrayAdapter<>(this, android.R.layout.simple_list_item_1);
        ListView list = new ListView(this);
        list.setAdapter(lines);
        list.setTranscriptMode(ListView.TRANSCRIPT_MODE_NORMAL);
        EditText input = new EditText(this);
        input.setSingleLine();
        input.setImeOptions(EditorInfo.IME_ACTION_SEND);
        input.setOnEditorActionListener((view, action, key) -> {
            String text = input.getText().toString();
            input.setText("");
            if (!text.isEmpty()) chat.thenCompose(opened -> opened.send(text)).exceptionally(this::failed);
            return true;
        });
        LinearLayout screen = new LinearLayout(this);
        screen.setOrientation(LinearLayout.VERTICAL);
        screen.setFitsSystemWindows(true);
        screen.addView(list, new LinearLayout.LayoutParams(LinearLayout.LayoutParams.MATCH_PARENT, 0, 1));
        screen.addView(input);
        setContentView(screen);
        reading = chat.thenCompose(opened -> inBackground(() -> opened.read(this::show)));
        reading.exceptionally(this::failed);
    }

    @Override
    protected void onDestroy() {
        reading.thenAccept(Events::close);
        super.onDestroy();
    }

    private static CompletableFuture<Chat> open(File folder) {
        return inBackground(() -> new Chat(folder, NodeConfig.builder().build(), "my-topic", "our secret").followLifecycle());
    }

    private static <T> CompletableFuture<T> inBackground(Callable<T> call) {
        return CompletableFuture.supplyAsync(() -> {
            try {
                return call.call();
            } catch (Exception failed) {
                throw new CompletionException(failed);
            }
        });
    }

    private void show(String line) {
        runOnUiThread(() -> lines.add(line));
    }

    private <T> T failed(Throwable error) {
        show("* " + error.getMessage());
        return null;
    }
}
