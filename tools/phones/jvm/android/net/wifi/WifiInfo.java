package android.net.wifi;

/** The library never gets one, but names the class in a method's signature. */
public final class WifiInfo {}
