package dtt

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Job
import kotlinx.coroutines.launch
import java.util.concurrent.ConcurrentHashMap

/**
 * What [AutoCloseable.close] leaves running. That call must not block, since Android makes it on the main thread. So the wait for an
 * acknowledgment goes on in the background, and the JVM does not exit before it has ended.
 */
internal object BackgroundClosing {
    private const val POLL_MILLISECONDS = 50L

    private val running = ConcurrentHashMap.newKeySet<Job>()

    private val exitHook: Unit by lazy {
        try {
            Runtime.getRuntime().addShutdownHook(Thread(::awaitAll, "dtt exit"))
        } catch (exiting: IllegalStateException) {
            // The program's first call comes from a shutdown hook. The native library still closes the nodes afterward.
        }
    }

    /** Call it once the native library is loaded. */
    fun holdUpExit(): Unit = exitHook

    /** Returns once [close] has begun. Nobody can catch its failure, and the [Log] is off by default, so the failure is printed. */
    fun begin(close: suspend () -> Unit) {
        val job = javaScope.launch(start = CoroutineStart.UNDISPATCHED) {
            try {
                close()
            } catch (failure: DttFailure) {
                System.err.println("dtt: ${failure.message}")
            }
        }
        running.add(job)
        job.invokeOnCompletion { running.remove(job) }
    }

    private fun awaitAll() {
        while (true) {
            if (hasGotCtrlC()) rawEndAllCloseWaits()
            if (running.isEmpty()) return
            Thread.sleep(POLL_MILLISECONDS)
        }
    }

    /** No API tells why the JVM exits. But it runs each signal's handler on a thread with this name, which stays until the exit. */
    private fun hasGotCtrlC(): Boolean = Thread.getAllStackTraces().keys.any { it.name == "SIGINT handler" }
}
