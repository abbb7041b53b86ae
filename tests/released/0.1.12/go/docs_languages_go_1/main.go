package main

import (
	"context"
	"fmt"
	"log"

	"dtt"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	testnet, err := dtt.NewTestnet()
	if err != nil {
		return err
	}
	defer testnet.Close()
	var topics [2]*dtt.Topic
	for i := range topics {
		node, err := dtt.NewNode(ctx, dtt.WithTestnet(testnet.Bootstrap()))
		if err != nil {
			return err
		}
		defer node.Close()
		if topics[i], err = node.Join(ctx, "my-topic", "our secret"); err != nil {
			return err
		}
	}
	if err := topics[0].Joined(ctx); err != nil {
		return err
	}
	if err := topics[0].Broadcast(ctx, []byte("hello")); err != nil {
		return err
	}
	for event, err := range topics[1].Events(ctx) {
		if message, is := event.(dtt.Received); is || err != nil {
			fmt.Println(string(message.Content))
			return err
		}
	}
	return nil
}
