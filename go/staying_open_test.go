package dtt_test

import (
	"runtime"
	"testing"
	"weak"

	"dtt"
)

// Go's row of the table in docs/concepts/topics.md. lifetime_test.go tests that a node keeps its topics.
func TestASubscriberKeepsItsTopicAndNodeOpen(t *testing.T) {
	t.Parallel()
	node, err := dtt.NewNode(limit(t), dtt.WithTestnet(testnet.Bootstrap()))
	ok(t, err)
	subscription := subscribe(t, join(t, node))
	forgotten := weak.Make(node)
	for ctx := limit(t); forgotten.Value() != nil; runtime.GC() {
		ok(t, ctx.Err())
	}

	other := join(t, newNode(t))
	ok(t, other.Joined(limit(t)))
	ok(t, other.Broadcast(limit(t), []byte("still open")))
	until(t, subscription, says("still open"))
}
