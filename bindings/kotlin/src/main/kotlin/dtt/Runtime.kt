package dtt

import com.sun.jna.CallbackThreadInitializer
import com.sun.jna.Native
import kotlinx.coroutines.withContext

/**
 * When a waiting call is done, a thread of the native library calls into the JVM. By default, JNA attaches the thread
 * to the JVM for each such call, and detaches it afterwards. This keeps it attached.
 */
private val attachOnce: Unit by lazy {
    val threads = CallbackThreadInitializer(true, false, "dtt")
    Native.setCallbackThreadInitializer(uniffiRustFutureContinuationCallbackImpl, threads)
}

/**
 * A program may block all threads of `Dispatchers.IO`, even while they wait for [prepare]. And a call from Java begins on its caller's
 * thread with [javaThreads] as its dispatcher, so `withContext` changes the thread only for another dispatcher.
 */
private val loader = javaThreads.limitedParallelism(1)

/**
 * Loads the native library, unless it is loaded. Every suspending call that can be a program's first call begins with this one.
 * Loading takes hundreds of milliseconds, and on Android the caller is usually on the main thread.
 */
internal suspend fun prepare(): Unit = withContext(loader) {
    // Any call loads the library, and lets JNA analyze the structures that all calls use.
    libraryVersion()
    attachOnce
    BackgroundClosing.holdUpExit()
    Android.install()
}
