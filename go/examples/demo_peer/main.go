// Command demo_peer is the Go peer of `make demo-all`: it knows a topic's name, a secret, and a bootstrap list, and nothing of the other
// peers.
//
// usage: demo_peer NAME TOPIC BOOTSTRAP     (the secret is the environment variable DTT_DEMO_SECRET)
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"dtt"
)

func main() {
	log.SetFlags(0)
	secret, is := os.LookupEnv("DTT_DEMO_SECRET")
	if len(os.Args) != 4 || !is {
		log.Fatal("usage: DTT_DEMO_SECRET=... demo_peer NAME TOPIC BOOTSTRAP")
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// The last peer to end has nobody to acknowledge its greeting.
	node, err := dtt.NewNode(ctx, dtt.WithTestnet(os.Args[3]), dtt.WithDeliveryConfirmOnClose(false))
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	topic, err := node.Join(ctx, os.Args[2], secret)
	if err != nil {
		log.Fatal(err)
	}
	now := make(chan struct{}, 1)
	go listen(ctx, topic, now)
	go greet(ctx, topic, os.Args[1], now)
	go tellNews(ctx, topic)
	io.Copy(io.Discard, os.Stdin)
}

// greet greets twice a second, and at once when somebody came who has heard nothing yet.
func greet(ctx context.Context, topic *dtt.Topic, name string, now <-chan struct{}) {
	for number := 0; ctx.Err() == nil; number++ {
		topic.Broadcast(ctx, fmt.Appendf(nil, "%s %d", name, number))
		select {
		case <-now:
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// tellNews tells once of each thing that the counters show for the first time.
func tellNews(ctx context.Context, topic *dtt.Topic) {
	for told := map[string]bool{}; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		stats, err := topic.Stats()
		if err != nil {
			return
		}
		firsts := map[string]time.Duration{"published": stats.FirstStore, "found": stats.FirstRecord, "dialed": stats.FirstDial}
		for what, when := range firsts {
			if when != dtt.Never && !told[what] {
				told[what] = true
				fmt.Println(what)
			}
		}
	}
}

func listen(ctx context.Context, topic *dtt.Topic, greetNow chan<- struct{}) {
	heard := map[string]bool{}
	for event := range topic.Events(ctx) {
		switch event := event.(type) {
		case dtt.StateChanged:
			if event.State == dtt.StateJoined {
				fmt.Println("joined")
				greetNow <- struct{}{}
			}
		case dtt.Received:
			author, _, _ := strings.Cut(string(event.Content), " ")
			if !heard[author] {
				heard[author] = true
				fmt.Println("heard", author)
			}
		}
	}
}
