package android.net;

/** The library only passes it back. */
public final class Network {}
