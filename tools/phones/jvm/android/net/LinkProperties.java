package android.net;

import android.content.Context;
import java.net.InetAddress;
import java.util.List;

/** It lacks getDhcpServerAddress, which came with Android 11. So the library has to clear a NoSuchMethodError. */
public final class LinkProperties {
    public String getInterfaceName() {
        Context.report("getInterfaceName");
        return "lo";
    }

    public List<InetAddress> getDnsServers() {
        return List.of(InetAddress.getLoopbackAddress());
    }
}
