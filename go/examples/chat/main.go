// Command chat: run it twice with the same topic and secret.
//
// usage: chat TOPIC SECRET        (with DTT_BOOTSTRAP set, on a testnet; DTT_CONFIG sets options: docs/options.md)
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"

	"dtt"
)

func main() {
	if len(os.Args) != 3 || os.Args[1] == "" || os.Args[2] == "" {
		fmt.Fprintln(os.Stderr, "usage: chat TOPIC SECRET")
		os.Exit(2)
	}
	if err := chat(context.Background(), os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, dtt.ErrInvalidArgument) {
			os.Exit(2)
		}
		os.Exit(1)
	}
}

func chat(ctx context.Context, name, secret string) error {
	// A chat may end while nobody is there to acknowledge its last line.
	options := []dtt.NodeOption{dtt.WithDeliveryHistory(20), dtt.WithDeliveryConfirmOnClose(false)}
	if bootstrap := os.Getenv("DTT_BOOTSTRAP"); bootstrap != "" {
		options = append(options, dtt.WithTestnet(bootstrap))
	}
	node, err := dtt.NewNode(ctx, append(options, dtt.WithOptions(os.Getenv("DTT_CONFIG")))...)
	if err != nil {
		return err
	}
	defer node.Close()
	topic, err := node.Join(ctx, name, secret)
	if err != nil {
		return err
	}
	fmt.Println("I am", node.ID().Short())
	go listen(ctx, topic)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if err := topic.Broadcast(ctx, lines.Bytes()); err != nil {
			fmt.Fprintln(os.Stderr, "not sent:", err)
		}
	}
	return nil
}

func listen(ctx context.Context, topic *dtt.Topic) {
	for event := range topic.Events(ctx) {
		switch event := event.(type) {
		case dtt.Received:
			earlier := ""
			if event.IsReplayed {
				earlier = ", earlier"
			}
			fmt.Printf("%s%s: %s\n", event.Author.Short(), earlier, event.Content)
		case dtt.NeighborUp:
			fmt.Println("* met", event.Peer.Short())
		case dtt.NeighborDown:
			fmt.Println("* lost", event.Peer.Short())
		case dtt.Missed:
			fmt.Println("*", event.Count, "messages are missing of", event.Author.Short())
		case dtt.Lagged:
			fmt.Println("* too slow: events are missing")
		case dtt.KeyInUse:
			fmt.Println("* another process uses this key")
		case dtt.StateChanged:
			if event.State == dtt.StateJoined {
				fmt.Println("* Joined")
			} else {
				fmt.Println("* looking for others")
			}
		}
	}
}
