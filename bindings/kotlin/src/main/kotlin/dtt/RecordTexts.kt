package dtt

// The generated records with relay URLs print through these functions, which hide the relays' tokens without the native library.

private val TOKEN: Regex = Regex("""token=[^&,]*""")

@JvmSynthetic
internal fun describe(relays: Relays): String = when (relays) {
    is Relays.Public -> "Public"
    is Relays.Disabled -> "Disabled"
    is Relays.Custom -> "Custom { urls: ${quoted(relays.urls.map(::withoutToken))} }"
}

@JvmSynthetic
internal fun describe(address: NodeAddress): String {
    val relays = address.relays.map(::withoutToken)
    return "NodeAddress(node=${address.node}, relays=${quoted(relays)}, addresses=${quoted(address.addresses)})"
}

private fun withoutToken(url: String): String = TOKEN.replace(url, "token=***")

private fun quoted(texts: List<String>): String = texts.joinToString(prefix = "[", postfix = "]") { "\"$it\"" }
