package org.example.chat;

import android.app.Activity;
import android.os.Bundle;
import android.view.inputmethod.EditorInfo;
import android.widget.ArrayAdapter;
import android.widget.EditText;
import android.widget.LinearLayout;
import android.widget.ListView;
import dtt.Events;
import java.util.concurrent.CompletableFuture;

/** The chat's screen. */
public final class ChatActivity extends Activity {
    private ArrayAdapter<String> lines;
    private CompletableFuture<Events> reading;

    @Override
    protected void onCreate(Bundle state) {
        super.onCreate(state);
        CompletableFuture<Chat> chat = SharedChat.get(this);
        RefreshJob.schedule(this);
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
        reading = chat.thenCompose(opened -> SharedChat.inBackground(() -> opened.read(this::show)));
        reading.exceptionally(this::failed);
    }

    @Override
    protected void onDestroy() {
        reading.thenAccept(Events::close);
        super.onDestroy();
    }

    private void show(String line) {
        runOnUiThread(() -> lines.add(line));
    }

    private <T> T failed(Throwable error) {
        show("* " + error.getMessage());
        return null;
    }
}
