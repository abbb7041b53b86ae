@file:Suppress("NEWER_VERSION_IN_SINCE_KOTLIN")

package dtt

import java.util.concurrent.CompletableFuture

/**
 * An embedded DHT on loopback, for tests and demos without a network.
 *
 * ```kotlin
 * Testnet.start().use { testnet ->
 *     val node = Node.spawn(testnet.nodeConfig())
 * }
 * ```
 *
 * It runs until it is closed or the garbage collector finds it: keep it as long as its nodes.
 */
public class Testnet private constructor(private val raw: RawTestnet) : AutoCloseable {
    /** The addresses of its nodes, as `127.0.0.1:port`. */
    public val bootstrap: List<String> = raw.bootstrap()

    /**
     * The configuration of a node that uses it and never reaches beyond this machine. Its `topics` name this DHT. To
     * change them, use `copy`: a new [TopicConfig] would use the public DHT.
     */
    public fun nodeConfig(): NodeConfig = nodeConfig(bootstrap)

    /** Ends it. This may be called twice. */
    override fun close(): Unit = raw.end()

    public companion object {
        /**
         * Starts a testnet with this many nodes: 2 to 256. It takes about a second.
         *
         * @throws DttException `INVALID_ARGUMENT`, `BIND`
         */
        public suspend fun start(nodes: Int = 16): Testnet {
            prepare()
            return native { Testnet(RawTestnet.start(nodes.coerceAtLeast(0).toUInt(), null)) }
        }

        /** For Java: starts a testnet. */
        @SinceKotlin("99.0") @JvmStatic @JvmName("start") @JvmOverloads
        public fun startForJava(nodes: Int = 16): CompletableFuture<Testnet> = future { start(nodes) }

        /** The configuration of a node that uses a testnet of another process. */
        @JvmStatic
        public fun nodeConfig(bootstrap: List<String>): NodeConfig = testnetNodeConfig(bootstrap)
    }
}
