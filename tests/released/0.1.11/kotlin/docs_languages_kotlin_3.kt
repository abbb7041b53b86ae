import dtt.*
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import java.io.File

fun main(arguments: Array<String>) = runBlocking(Dispatchers.IO) {
    val secret = System.getenv("SECRET")
    require(arguments.size == 1 && secret != null) { "usage: SECRET=... notes FOLDER" }
    val bootstrap = System.getenv("DTT_BOOTSTRAP")
    val config = if (bootstrap == null) NodeConfig() else Testnet.nodeConfig(bootstrap.split(","))

    val notes = Notes.open(File(arguments[0]), secret, config)
    println("this is ${notes.node.id.short}")
    val reading = launch { notes.read { println("note: $it") } }
    for (note in generateSequence(::readlnOrNull)) {
        println(if (notes.publish(note)) "confirmed: $note" else "not confirmed yet: $note")
    }
    reading.cancelAndJoin()
    notes.node.closeAndWait()
}
