import dtt.*
import java.io.File

class Notes private constructor(val node: Node, val topic: Topic) {
    /** Publishes a note, and returns whether a keeper has stored it within 30 s. */
    suspend fun publish(note: String): Boolean {
        val id = topic.post(note.encodeToByteArray())       // the note is in this node's log
        try {
            topic.confirm(id)                               // and now on another member's disk
            return true
        } catch (error: DttException) {
            if (error.kind == ErrorKind.TIMEOUT) return false else throw error
        }
    }

    /** Handles each note that no earlier run has handled. Cancel it before you close the node. */
    suspend fun read(handle: suspend (String) -> Unit) = topic.events().collect { event ->
        if (event is Event.Missed || event is Event.Lagged) System.err.println("some notes may be missing")
        if (event is Event.Received) {
            handle(event.message.text)
            topic.commit(event.message.cursor)              // only after the note is handled
        }
    }

    companion object {
        suspend fun open(folder: File, secret: String, config: NodeConfig = NodeConfig()): Notes {
            val node = Node.spawn(config.copy(dir = folder.path))
            val withLog = TopicConfig(log = LogConfig(path = "notes.log", reader = "notes"))
            return runCatching { Notes(node, node.join("notes", secret, config = withLog)) }.onFailure { node.close() }.getOrThrow()
        }
    }
}
