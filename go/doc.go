// Package dtt lets programs find each other by a topic's name and a shared secret, and talk. There is no broker and no list of
// addresses.
//
//	node, err := dtt.NewNode(ctx)
//	defer node.Close() // waits until another member has the newest message
//	topic, err := node.Join(ctx, "my-topic", "our secret")
//	err = topic.Joined(ctx) // waits for the first neighbor
//	err = topic.Broadcast(ctx, []byte("hello"))
//	for event, err := range topic.Events(ctx) {
//		if message, ok := event.(dtt.Received); ok {
//			fmt.Println(message.Author.Short(), string(message.Content))
//		}
//	}
//
// Several goroutines may use everything here at the same time. A call that waits ends with its context, and holds up no thread. Texts
// are UTF-8 without zero bytes.
//
// The package stands on libdtt, which pkg-config has to find. With the build tag dtt_static, programs have the library inside.
package dtt
