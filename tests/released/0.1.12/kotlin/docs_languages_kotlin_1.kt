import dtt.*

suspend fun main() {
    val secret = System.getenv("SECRET") ?: error("set SECRET")
    val node = Node.spawn()
    val topic = node.join("my-topic", secret)
    val events = topic.subscribe()              // nothing is missed from here on
    topic.joined()                              // waits for the first neighbor
    topic.broadcast("hello from ${node.id.short}")
    events.collect { event ->                   // a Flow
        if (event is Event.Received) println(event.message.text)
    }
}
