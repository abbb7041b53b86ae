import dtt.*
import kotlinx.coroutines.*
import java.io.File

fun main(arguments: Array<String>) = runBlocking(Dispatchers.IO) {
    val secret = System.getenv("SECRET")
    require(arguments.size == 1 && secret != null) { "usage: SECRET=... notes FOLDER" }
    val config = System.getenv("DTT_BOOTSTRAP")?.let { Testnet.nodeConfig(it.split(",")) } ?: NodeConfig()

    val notes = Notes.open(File(arguments[0]), secret, config)
    println("this is ${notes.node.id.short}")
    val reading = launch { notes.read { println("note: $it") } }
    for (note in generateSequence(::readlnOrNull)) {
        println(if (notes.publish(note)) "confirmed: $note" else "not confirmed yet: $note")
    }
    reading.cancelAndJoin()
    notes.node.closeAndWait()
}
