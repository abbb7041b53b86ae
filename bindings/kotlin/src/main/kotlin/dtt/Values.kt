package dtt

/** Hands over each value of a watch, and releases the watch at the end. */
internal suspend fun follow(watch: RawWatch, take: suspend (Value) -> Unit): Unit = watch.use {
    while (true) take(native { watch.next(null) } ?: break)
}

/** Refuses a key or a filter that cannot cross the boundary. */
internal fun wellFormed(argument: String, text: String): String {
    if (Charsets.UTF_8.newEncoder().canEncode(text)) return text
    throw DttException(ErrorKind.INVALID_ARGUMENT, "$argument: the text has a lone surrogate, so it has no form in UTF-8")
}
