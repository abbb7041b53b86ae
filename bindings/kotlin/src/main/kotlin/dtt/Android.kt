package dtt

import com.sun.jna.JNIEnv
import com.sun.jna.Library
import com.sun.jna.NativeLibrary
import com.sun.jna.Platform
import java.util.concurrent.atomic.AtomicReference
import java.util.function.Consumer

/**
 * Android reports network changes only to who has a `Context`. The AAR gives it to the library when the
 * application's main process starts. Without it, changes of the network are noticed late.
 */
public object Android {
    private val given = AtomicReference<Any?>()

    @Volatile
    private var network: Consumer<Node>? = null

    /**
     * Gives the library an `android.content.Context`, before the first node starts. Only an application that uses this library in
     * another process than its main one has to call it: in `Application.onCreate`.
     */
    @JvmStatic
    public fun use(context: Any): Unit = given.set(context)

    /** Hands it on. This is not done at once, since loading the native library would delay the application's start. */
    @Synchronized
    internal fun install() {
        val context = given.getAndSet(null) ?: return
        try {
            callWithObject("dtt", "dtt_android_context", context)
        } catch (missing: UnsatisfiedLinkError) {
            // A local unit test on Robolectric has a context, but uses the library for the developer's computer, which takes none.
            if (Platform.isAndroid()) throw missing
        }
        if (network == null) network = watchNetwork(context)
    }

    /** Tells a node of network changes from now on. Outside Android it does nothing. */
    internal fun watch(node: Node) {
        network?.accept(node)
    }

    /** By reflection, since only the AAR has the class. */
    @Suppress("UNCHECKED_CAST")
    private fun watchNetwork(context: Any): Consumer<Node>? =
        try {
            Class.forName("dtt.AndroidNetwork").getDeclaredConstructor(Any::class.java).newInstance(context) as Consumer<Node>
        } catch (failed: ReflectiveOperationException) {
            // Android 11 sometimes refuses the callback. A node still finds out by itself, only later.
            System.err.println("dtt: network changes are not watched: ${failed.cause ?: failed}")
            null
        }
}

/** Calls a native function that has the parameters `JNIEnv *` and `jobject`. */
internal fun callWithObject(library: String, name: String, argument: Any): Int =
    NativeLibrary.getInstance(library, mapOf(Library.OPTION_ALLOW_OBJECTS to true)).getFunction(name).invokeInt(arrayOf(JNIEnv.CURRENT, argument))
