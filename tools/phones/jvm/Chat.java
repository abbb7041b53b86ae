import android.content.Context;

/** Runs examples/c/chat.c in a JVM, after it has given the library a context, as the AAR does. */
final class Chat {
    private Chat() {}

    private static native int run(Context context, String[] arguments);

    public static void main(String[] arguments) {
        System.loadLibrary("chat");
        System.exit(run(new Context(), arguments));
    }
}
