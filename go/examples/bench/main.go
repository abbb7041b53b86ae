// Command bench receives for `make bench NAME=local` (lab/bench): a byte to standard output for each 64 messages of 256 bytes.
package main

import (
	"context"
	"log"
	"os"

	"dtt"
)

func main() {
	ctx := context.Background()
	node, err := dtt.NewNode(ctx, dtt.WithTestnet(os.Args[1]))
	if err != nil {
		log.Fatal(err)
	}
	topic, err := node.Join(ctx, "bindings", "secret")
	if err != nil {
		log.Fatal(err)
	}
	count := 0
	for event := range topic.Events(ctx) {
		if message, is := event.(dtt.Received); is && len(message.Content) == 256 {
			if count++; count%64 == 0 {
				os.Stdout.WriteString(".")
			}
		}
	}
}
