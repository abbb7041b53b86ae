package dtt

import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.FlowCollector

/**
 * A subscriber's own bounded queue of events: [Topic.subscribe]. Collecting it ends when the topic is closed and everything
 * has been read.
 *
 * If collecting stops, by cancellation or by an operator like `first`, nothing is lost: the next collector goes on from
 * there. Two collectors at the same time share the events. If a reader is slow and the queue is full, the oldest events
 * are dropped, and an [Event.Lagged] has their exact number. If messages may be missing that nobody can count, it has no
 * number.
 *
 * With `log.reader`, a collector that follows an unfinished one begins after the last [Topic.commit] instead. Otherwise its first commit
 * would cover a message whose handler has failed.
 */
public class Events internal constructor(private val raw: RawEvents, topic: Topic) : EventsForJava(), Flow<Event>, AutoCloseable {
    private val topicUse = TopicUse(topic) { raw.end() }
    private val taken = ArrayDeque<Event>()

    /** Set if the program's last event was a message of the log. Its handler may have failed. The lock of [taken] guards this cursor. */
    private var lastCursor: ULong? = null

    /** The next event; null when the topic or this queue is closed and everything has been read. */
    public suspend fun next(): Event? {
        while (true) {
            // The check comes before anything is taken, since a cancellation after that would lose events.
            currentCoroutineContext().ensureActive()
            tryNext()?.let { return it }
            if (!ready()) return tryNext()
        }
    }

    /** Waits until there may be an event. False if there is none anymore, except in the local queue. */
    internal suspend fun ready(): Boolean = native { raw.ready(null) }

    /** The next event if there is one now. */
    public fun tryNext(): Event? = synchronized(taken) {
        if (taken.isEmpty()) taken.addAll(raw.take(BATCH))
        val event = taken.removeFirstOrNull()
        lastCursor = (event as? Event.Received)?.message?.cursor
        event
    }

    /** A loop over the events begins. */
    @JvmSynthetic
    internal fun enterLoop(): Unit = synchronized(taken) {
        val cursor = lastCursor
        if (cursor != null && raw.rewind(cursor)) taken.clear()
        lastCursor = null
    }

    // This does not use the `flow` builder, which may be cancelled between taking an event and handing it over.
    override suspend fun collect(collector: FlowCollector<Event>) {
        enterLoop()
        while (true) {
            collector.emit(next() ?: return)
        }
    }

    /** Closes the queue, which ends collecting. The topic goes on. This may be called twice. */
    override fun close() {
        topicUse.close()
        synchronized(taken) { taken.clear() }
    }

    private companion object {
        /** How many events cross the boundary at once. */
        const val BATCH = 256u
    }
}
