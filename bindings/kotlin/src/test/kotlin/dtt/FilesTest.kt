package dtt

import com.sun.jna.NativeLibrary
import kotlinx.coroutines.flow.toList
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.io.TempDir
import java.io.File

/** Android's gallery gives descriptors. The conformance suite sends files by their paths. */
class FilesTest {
    @TempDir
    lateinit var folder: File

    private fun libc(function: String, vararg arguments: Any): Int =
        NativeLibrary.getInstance("c").getFunction(function).invokeInt(arguments)

    private fun withTopic(test: suspend (Topic) -> Unit): Unit = live {
        node().use { node ->
            val topic = node.join("files", "secret", config = TopicConfig(log = LogConfig(path = folder.resolve("log").path)))
            test(topic)
            topic.closeAndWait()
        }
    }

    @Test
    fun `a file is sent by a descriptor that stays the caller's`(): Unit = withTopic { topic ->
        val video = folder.resolve("video")
        video.writeText("frames")
        val descriptor = libc("open", video.path, 0)
        assertEquals(2, libc("read", descriptor, ByteArray(2), 2L))

        topic.sendFile(descriptor, "note".encodeToByteArray())
        assertEquals(4, libc("read", descriptor, ByteArray(9), 9L), "the position has not moved")
        assertEquals(0, libc("close", descriptor))

        val piece = topic.storedAfter().use { it.toList() }.single() as Event.Received
        val saved = checkNotNull(topic.savePiece(piece.message, folder.resolve("in").path))
        assertEquals("note", saved.note.decodeToString())
        assertEquals("frames", File(checkNotNull(saved.path)).readText())
    }

    @Test
    fun `a pipe and a wrong descriptor are refused`(): Unit = withTopic { topic ->
        val pipe = IntArray(2)
        assertEquals(0, libc("pipe", pipe))
        for (descriptor in listOf(pipe[0], -1, Int.MAX_VALUE)) {
            failsWith(ErrorKind.INVALID_ARGUMENT, "") { topic.sendFile(descriptor) }
        }
        for (descriptor in pipe) assertEquals(0, libc("close", descriptor))
        assertEquals(emptyList<Upload>(), topic.unconfirmed())
    }
}
