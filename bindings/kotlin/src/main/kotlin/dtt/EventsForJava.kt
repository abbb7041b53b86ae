@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN")

package dtt

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withTimeoutOrNull
import java.time.Duration
import java.util.concurrent.CompletableFuture
import kotlin.time.TimeSource
import kotlin.time.toKotlinDuration

/** What a queue of [Events] has for Java: see [NodeForJava]. Whatever ends a wait, no event is lost. */
public sealed class EventsForJava {
    private val events get() = this as Events

    /** Waits for the next event; null when the topic or this queue is closed and everything has been read. */
    @SinceKotlin("99.0") @JvmName("take") @Throws(DttException::class, InterruptedException::class)
    public fun takeForJava(): Event? = awaited()

    private fun awaited(): Event? {
        while (true) {
            if (Thread.interrupted()) throw InterruptedException()
            events.tryNext()?.let { return it }
            // Only the wait is interrupted, never the taking.
            if (!runBlocking { events.ready() }) return events.tryNext()
        }
    }

    /** Like `take`, but no longer than [limit]. Then it returns null as well. */
    @SinceKotlin("99.0") @JvmName("poll") @Throws(DttException::class, InterruptedException::class)
    public fun pollForJava(limit: Duration): Event? {
        val start = TimeSource.Monotonic.markNow()
        while (true) {
            if (Thread.interrupted()) throw InterruptedException()
            events.tryNext()?.let { return it }
            val left = limit.toKotlinDuration() - start.elapsedNow()
            val ready = runBlocking { withTimeoutOrNull(left) { events.ready() } }
            if (ready != true) return events.tryNext()
        }
    }

    /**
     * For a loop that waits for each event: `for (Event event : events.each())`. An interrupt ends it with a [CancellationException].
     * With `log.reader`, a loop that follows an unfinished one begins after the last commit.
     */
    @SinceKotlin("99.0") @JvmName("each")
    public fun eachForJava(): Iterable<Event> = Iterable {
        events.enterLoop()
        generateSequence {
            try {
                awaited()
            } catch (interrupt: InterruptedException) {
                Thread.currentThread().interrupt()
                throw CancellationException("the thread was interrupted", interrupt)
            }
        }.iterator()
    }

    /**
     * The next event as a future; null at the end, as from `take`. If the future is cancelled or runs into a limit of its own, the
     * event stays for the next call.
     */
    @SinceKotlin("99.0") @JvmName("next")
    public fun nextForJava(): CompletableFuture<Event?> {
        val next = NextEvent(events)
        if (next.take()) return next
        val waiting = javaScope.launch {
            try {
                while (events.ready()) if (next.take()) return@launch
                if (!next.take()) next.complete(null)
            } catch (error: Exception) {
                next.completeExceptionally(error)
            }
        }
        next.whenComplete { _, _ -> waiting.cancel() }
        return next
    }
}

/** Takes an event only while nobody has ended the future, and cannot be ended afterwards. */
private class NextEvent(private val events: Events) : CompletableFuture<Event?>() {
    private var taken = false

    /** Whether the future is done. */
    fun take(): Boolean {
        val event = synchronized(this) {
            if (isDone) return true
            events.tryNext()?.also { taken = true } ?: return false
        }
        // Not under the lock: what the program does next may take long.
        return super.complete(event)
    }

    override fun complete(value: Event?): Boolean = unlessTaken { super.complete(value) }

    override fun completeExceptionally(error: Throwable): Boolean = unlessTaken { super.completeExceptionally(error) }

    override fun cancel(mayInterruptIfRunning: Boolean): Boolean = unlessTaken { super.cancel(mayInterruptIfRunning) }

    private inline fun unlessTaken(end: () -> Boolean): Boolean = synchronized(this) { !taken && end() }
}
