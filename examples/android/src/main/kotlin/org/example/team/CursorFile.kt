package org.example.team

import java.io.File

/**
 * A place in the log that outlives the process. A missing or damaged file only repeats a notification or a confirmation.
 * Unlike a position that `commit` saves, it can be read back, and saved while the node is suspended.
 */
internal class CursorFile(private val file: File) {
    @Synchronized fun load(): ULong = runCatching { file.readText().toULong() }.getOrDefault(0uL)

    @Synchronized fun save(cursor: ULong) = file.writeText(cursor.toString())
}
