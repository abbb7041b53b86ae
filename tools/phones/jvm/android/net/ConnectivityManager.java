package android.net;

/** The second network has gone before the library asks about it, so Android answers with null. */
public final class ConnectivityManager {
    private final Network wifi = new Network();

    public Network[] getAllNetworks() {
        return new Network[] {wifi, new Network()};
    }

    public LinkProperties getLinkProperties(Network network) {
        return network == wifi ? new LinkProperties() : null;
    }

    public NetworkCapabilities getNetworkCapabilities(Network network) {
        return network == wifi ? new NetworkCapabilities() : null;
    }
}
