package dtt;

import android.content.Context;
import android.net.ConnectivityManager;
import android.net.LinkProperties;
import android.net.Network;
import java.util.Collections;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.function.Consumer;

/** Tells nodes of network changes, which Android hides from native code. {@link Android} makes it when the first node starts. */
final class AndroidNetwork extends ConnectivityManager.NetworkCallback implements Consumer<Node> {
    /** Weak, so that the garbage collector still closes forgotten nodes. */
    private final Set<Node> nodes = Collections.newSetFromMap(new WeakHashMap<>());

    AndroidNetwork(Object context) {
        ((Context) context).getSystemService(ConnectivityManager.class).registerDefaultNetworkCallback(this);
    }

    @Override
    public synchronized void accept(Node node) {
        nodes.add(node);
    }

    /** Android also calls this after each {@code onAvailable}, when the new network has its addresses. */
    @Override
    public void onLinkPropertiesChanged(Network network, LinkProperties properties) {
        changed();
    }

    @Override
    public void onLost(Network network) {
        changed();
    }

    private synchronized void changed() {
        nodes.removeIf(Node::isClosed);
        nodes.forEach(Node::networkChanged);
    }
}
