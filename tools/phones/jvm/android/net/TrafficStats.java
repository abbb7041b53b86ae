package android.net;

import android.content.Context;

/** The library finds this class by its name, on a thread of its own. */
public final class TrafficStats {
    private TrafficStats() {}

    public static long getRxBytes(String name) {
        Context.report("getRxBytes");
        return 0;
    }

    public static long getTxBytes(String name) {
        return 0;
    }
}
