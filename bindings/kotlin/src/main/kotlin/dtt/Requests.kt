package dtt

import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.CoroutineName
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.Job
import kotlinx.coroutines.SupervisorJob
import kotlinx.coroutines.cancel
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import java.util.concurrent.ConcurrentHashMap
import kotlin.time.Duration.Companion.milliseconds

/** How often the request of a handler that may be canceled is checked. */
private val CANCEL_INTERVAL = 100.milliseconds

/**
 * A request of another member: [Topic.onRequest].
 *
 * @property author the member that asks, as its connection proves
 * @property content what it asks
 */
public class Request(public val author: NodeId, public val content: ByteArray) {
    /** The request as text. */
    public val text: String get() = content.decodeToString()
}

/**
 * The result of [Topic.requestAny].
 *
 * @property member the member that answered, as its connection proves
 * @property content what its handler returned
 */
public class MemberResponse(public val member: NodeId, public val content: ByteArray) {
    /** The response as text. */
    public val text: String get() = content.decodeToString()
}

/** A handler throws this to answer `BUSY`. That promises that it has not acted, so [Topic.requestAny] tries another member. */
public class HandlerBusyException : RuntimeException("the handler is busy")

/**
 * A member did not answer a request, or a managed topic or the table of values does not allow a call. A handler refuses with a text by
 * throwing `RequestException(RequestFailure.REFUSED, text)`.
 *
 * @property failure why
 */
public class RequestException(
    public val failure: RequestFailure,
    message: String,
    override val refusal: String?,
) : DttFailure(message) {
    public constructor(failure: RequestFailure, message: String) : this(failure, message, null)

    /** The number of [failure], the same in every language. */
    override val code: Int get() = failure.value.toInt()

    override fun toString(): String = "RequestException($failure): $message"
}

/**
 * The topic and the [Node.running] of each handler. Without these references, the garbage collector would close a topic that only answers
 * requests, and its node would hear of no network change.
 */
private val answeringTopics = ConcurrentHashMap<Job, Pair<RawTopic, Node?>>()

/** Answers the requests of a topic's members, each in a coroutine of its own, until the result is closed. */
internal fun answerAll(topic: RawTopic, node: Node?, cancelAbandoned: Boolean, handler: suspend (Request) -> ByteArray): AutoCloseable {
    val requests = topic.requests()
    // Nothing is thrown out of these coroutines, so one that fails ends no other.
    val scope = CoroutineScope(SupervisorJob() + Dispatchers.Default + CoroutineName("dtt requests"))
    val taking = scope.launch {
        try {
            while (true) {
                val request = native { requests.next(null) } ?: break
                scope.launch { request.use { answer(it, cancelAbandoned, handler) } }
            }
        } catch (defect: DttFailure) {
            // Nobody can be told. Members learn that nobody answers.
            requests.stop()
        }
    }
    answeringTopics[taking] = topic to node
    taking.invokeOnCompletion { answeringTopics.remove(taking) }
    return AutoCloseable {
        requests.stop()
        taking.cancel()
    }
}

private suspend fun answer(request: RawRequest, cancelAbandoned: Boolean, handler: suspend (Request) -> ByteArray) {
    try {
        val asked = Request(request.author(), request.content())
        val answer = if (cancelAbandoned) whileOpen(request) { handler(asked) } else handler(asked)
        respond(request, answer)
    } catch (busy: HandlerBusyException) {
        request.refuseAsBusy()
    } catch (cancelled: CancellationException) {
        // While the member waits, the cause is in the handler, such as its own `withTimeout`.
        if (request.isOpen()) request.fail(withoutLoneSurrogates(cancelled.stackTraceToString()))
    } catch (thrown: Throwable) {
        // Also an error like that of `TODO()`. Only a `REFUSED` of the library has a reason. Its text was meant for this node.
        if (thrown is RequestException && thrown.failure == RequestFailure.REFUSED && thrown.refusal == null) {
            request.refuse(withoutLoneSurrogates(thrown.message.orEmpty()))
        } else {
            request.fail(withoutLoneSurrogates(thrown.stackTraceToString()))
        }
    }
}

/** The member learns why an answer is too large. If it no longer waits, this does nothing. */
private fun respond(request: RawRequest, answer: ByteArray) {
    try {
        native { request.answer(answer) }
    } catch (failure: DttFailure) {
        request.refuse(failure.message.orEmpty())
    }
}

/** A lone surrogate could not cross the boundary. The round trip through UTF-8 replaces it. */
private fun withoutLoneSurrogates(text: String): String = text.encodeToByteArray().decodeToString()

/** Runs a handler, and cancels it when the member no longer waits. */
private suspend fun whileOpen(request: RawRequest, handler: suspend () -> ByteArray): ByteArray = coroutineScope {
    val watching = launch {
        do delay(CANCEL_INTERVAL) while (request.isOpen())
        this@coroutineScope.cancel("the request was abandoned")
    }
    handler().also { watching.cancel() }
}
