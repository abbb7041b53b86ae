package dtt

import java.time.Duration

/** The arguments of `Node.joinWith` in Java, which has no named ones. Each is that of [Node.join]. */
public class JoinOptions {
    internal var timeout: Duration? = null
    internal var config: TopicConfig? = null
    internal var rotation: SecretRotation? = null
    internal var nick: String? = null
    internal var status: ByteArray? = null
    internal var cancelAbandoned: Boolean = false
    internal var handler: RequestHandler? = null
    internal var access: AccessSources = AccessSources()

    /** How long joining waits for a first neighbor. */
    public fun timeout(value: Duration): JoinOptions = apply { timeout = value }

    /** Options of this topic. */
    public fun config(value: TopicConfig): JoinOptions = apply { config = value }

    /** A secret rotation, which all members must use. */
    public fun rotation(value: SecretRotation): JoinOptions = apply { rotation = value }

    /** See [Topic.setNick]. */
    public fun nick(value: String): JoinOptions = apply { nick = value }

    /** See [Topic.setStatus]. */
    public fun status(value: ByteArray): JoinOptions = apply { status = value }

    /** Further sources of the access list, for a managed topic that is joined by its ticket. */
    public fun access(value: AccessSources): JoinOptions = apply { access = value }

    /** See `Topic.onRequest`. */
    public fun onRequest(value: RequestHandler): JoinOptions = apply {
        handler = value
        cancelAbandoned = false
    }

    /** See `Topic.onCancelableRequest`. */
    public fun onCancelableRequest(value: RequestHandler): JoinOptions = onRequest(value).apply { cancelAbandoned = true }
}
