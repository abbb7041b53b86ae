package android.net.wifi;

import android.content.Context;

/** The AAR does not ask for the permission ACCESS_WIFI_STATE. */
public final class WifiManager {
    public WifiInfo getConnectionInfo() {
        Context.report("getConnectionInfo");
        throw new SecurityException("the app lacks ACCESS_WIFI_STATE");
    }
}
