package android.content;

import android.net.ConnectivityManager;
import android.net.wifi.WifiManager;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** The classes in this folder have what the crate netdev asks of Android. They imitate a phone on Wi-Fi that runs Android 10. */
public final class Context {
    public static final String CONNECTIVITY_SERVICE = "connectivity";
    public static final String WIFI_SERVICE = "wifi";

    /** Tells the test that the library has come so far. bionic.c writes to the same file. */
    public static void report(String call) {
        try {
            Files.writeString(Path.of(System.getenv("ANDROID_CALLS")), call + "\n", StandardOpenOption.APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    public Object getSystemService(String name) {
        return name.equals(WIFI_SERVICE) ? new WifiManager() : new ConnectivityManager();
    }
}
