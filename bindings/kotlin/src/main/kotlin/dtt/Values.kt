package dtt

/** Hands over each value of a watch, and releases the watch at the end. */
internal suspend fun follow(watch: RawWatch, take: suspend (Value) -> Unit): Unit = watch.use {
    while (true) take(native { watch.next(null) } ?: break)
}
