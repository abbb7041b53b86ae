import dtt.*;

public class Hello {
    public static void main(String[] arguments) throws Exception {
        try (Testnet testnet = Testnet.start().join();                  // a DHT in this process
                Node alice = Node.spawn(testnet.nodeConfig()).join();
                Node bob = Node.spawn(testnet.nodeConfig()).join()) {
            Topic hers = alice.join("my-topic", "our secret").join();
            Topic his = bob.join("my-topic", "our secret").join();
            Events events = his.subscribe();
            hers.joined().join();                                       // until there is a neighbor
            hers.broadcast("hello").join();
            for (Event event : events.each()) {
                if (event instanceof Event.Received received) {
                    Message message = received.getMessage();
                    System.out.println(message.getAuthor().getShort() + ": " + message.getText());
                    break;
                }
            }
        }
    }
}
