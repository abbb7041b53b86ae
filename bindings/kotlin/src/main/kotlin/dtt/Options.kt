package dtt

/**
 * Returns these options with some changed by a text: `key=value` with commas between them.
 *
 * A part without a key and `=` belongs to the list before it, as in
 * `"dht.bootstrap=192.0.2.1:6881,192.0.2.2:6881,relays=disabled"`. docs/options.md has the keys. The library itself
 * does not read `DTT_CONFIG`. The examples pass it on.
 *
 * @throws DttException `INVALID_ARGUMENT`, which names the key, the value and the limits
 */
public fun NodeConfig.withOptions(text: String): NodeConfig = native { rawNodeConfigWithOptions(this, text) }
