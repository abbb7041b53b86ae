package dtt_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"dtt"
)

// All tests use one DHT. It is there before the first count of goroutines and descriptors.
var testnet *dtt.Testnet

func TestMain(m *testing.M) {
	if bootstrap, is := os.LookupEnv("DTT_TEST_PEER"); is {
		peer(bootstrap)
		return
	}
	var err error
	if testnet, err = dtt.NewTestnet(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	testnet.Close()
	os.Exit(code)
}

// limit is far beyond what anything takes: no test decides by time.
func limit(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func is(t testing.TB, err, expected error) {
	t.Helper()
	if !errors.Is(err, expected) {
		t.Fatalf("%v, not %v", err, expected)
	}
}

func newNode(t testing.TB, options ...dtt.NodeOption) *dtt.Node {
	t.Helper()
	node, err := dtt.NewNode(limit(t), append([]dtt.NodeOption{dtt.WithTestnet(testnet.Bootstrap())}, options...)...)
	ok(t, err)
	// The test's context has ended by then, so closing waits for no member that has closed before.
	t.Cleanup(func() { node.CloseContext(t.Context()) })
	return node
}

func join(t testing.TB, node *dtt.Node, options ...dtt.JoinOption) *dtt.Topic {
	t.Helper()
	topic, err := node.Join(limit(t), t.Name(), "secret", options...)
	ok(t, err)
	return topic
}

// pair returns two nodes that are neighbors on a topic.
func pair(t testing.TB) (nodes [2]*dtt.Node, topics [2]*dtt.Topic) {
	t.Helper()
	for i := range nodes {
		nodes[i] = newNode(t)
		topics[i] = join(t, nodes[i])
	}
	for _, topic := range topics {
		ok(t, topic.Joined(limit(t)))
	}
	return nodes, topics
}

// until returns the first event for which a function returns true.
func until[E dtt.Event](t testing.TB, subscription *dtt.Subscription, fits func(E) bool) E {
	t.Helper()
	for {
		event, err := subscription.Next(limit(t))
		ok(t, err)
		if event, is := event.(E); is && fits(event) {
			return event
		}
	}
}

func says(text string) func(dtt.Received) bool {
	return func(message dtt.Received) bool { return string(message.Content) == text }
}

func subscribe(t testing.TB, topic *dtt.Topic) *dtt.Subscription {
	t.Helper()
	subscription, err := topic.Subscribe()
	ok(t, err)
	t.Cleanup(func() { subscription.Close() })
	return subscription
}

func count(t testing.TB, folder string) int {
	t.Helper()
	entries, err := os.ReadDir(folder)
	ok(t, err)
	return len(entries)
}

// settles waits until a number is not above another one. What is closed ends in the background.
func settles(t testing.TB, what string, most int, now func() int) {
	t.Helper()
	for ctx := limit(t); now() > most; runtime.GC() {
		if ctx.Err() != nil {
			t.Fatalf("%s: %d, and not at most %d", what, now(), most)
		}
		time.Sleep(10 * time.Millisecond)
	}
}
