package dtt

import kotlinx.coroutines.Job
import kotlinx.coroutines.launch
import java.util.function.Consumer

/** A chain of causes can be circular. */
private const val MAX_CAUSES = 16

/**
 * Runs [read] in the background, and passes the items that it delivers to a Java program's listener.
 *
 * A topic can close at any moment, as when this node is removed. Android ends an app for an uncaught exception, so no failed call of
 * this library may become one, whether [read] or the listener has made the call.
 */
@JvmSynthetic
internal fun <T> launchListener(listener: Consumer<T>, read: suspend (deliver: (T) -> Unit) -> Unit): Job = javaScope.launch {
    try {
        read { item -> callListener(listener, item) }
    } catch (failure: DttFailure) {
        val isClosed = failure is DttException && failure.kind == ErrorKind.CLOSED
        val isRemoved = failure.refusal == "removed"
        if (!isClosed && !isRemoved) printFailure(failure)
    }
}

private fun <T> callListener(listener: Consumer<T>, item: T) {
    try {
        listener.accept(item)
    } catch (thrown: Throwable) {
        // A future wraps the failure of its call.
        val causes = generateSequence(thrown) { it.cause }.take(MAX_CAUSES)
        if (causes.any { it is DttFailure }) {
            printFailure(thrown)
        } else {
            val thread = Thread.currentThread()
            thread.uncaughtExceptionHandler.uncaughtException(thread, thrown)
        }
    }
}

private fun printFailure(thrown: Throwable) {
    System.err.print("dtt: a listener failed: ${thrown.stackTraceToString()}")
}
