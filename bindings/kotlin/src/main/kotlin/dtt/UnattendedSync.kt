package dtt

import java.time.Duration
import java.util.concurrent.CompletableFuture
import kotlin.time.toKotlinDuration

/** For `AndroidLifecycle`. To Java, a private class is package-private, whereas an internal one would be public. */
private object UnattendedSync {
    @JvmStatic
    fun run(node: Node, timeout: Duration): CompletableFuture<Void?> = done { node.syncUnattended(timeout.toKotlinDuration()) }
}
