package dtt_test

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"dtt"
)

// loneWriter returns a topic with a log, whose writes need no other member.
func loneWriter(t *testing.T) (*dtt.Node, *dtt.Topic) {
	t.Helper()
	// The folder comes first, so that it is removed after the node has closed.
	log := filepath.Join(t.TempDir(), "log")
	node := newNode(t)
	return node, join(t, node, dtt.WithLogPath(log))
}

func beginSet(ctx context.Context, topic *dtt.Topic, key, content string) <-chan error {
	result := make(chan error, 1)
	go func() { result <- topic.Set(ctx, key, []byte(content)) }()
	return result
}

// untilCallsWait waits until so many calls sleep until the library wakes them. A call that is merely running may not have reached the
// library yet, and so has no place in the order of writes.
func untilCallsWait(t *testing.T, count int) {
	t.Helper()
	ctx := limit(t)
	buffer := make([]byte, 1<<20)
	for {
		stacks := buffer[:runtime.Stack(buffer, true)]
		if bytes.Count(stacks, []byte("[select]:\ndtt.wait(")) >= count {
			return
		}
		ok(t, ctx.Err())
		time.Sleep(50 * time.Microsecond)
	}
}

func TestAWriteThatWaitsEndsWithItsContext(t *testing.T) {
	node, topic := loneWriter(t)
	ok(t, node.Suspend())

	canceled, cancel := context.WithCancel(limit(t))
	result := beginSet(canceled, topic, "key", "canceled")
	untilCallsWait(t, 1)
	cancel()
	is(t, <-result, context.Canceled)

	brief, stop := context.WithTimeout(limit(t), 20*time.Millisecond)
	defer stop()
	is(t, topic.Set(brief, "key", []byte("late")), context.DeadlineExceeded)

	// Neither write holds up a later one, or happens after all.
	ok(t, node.Resume())
	ok(t, topic.Set(limit(t), "other", nil))
	value, err := topic.Get("key")
	ok(t, err)
	if value != nil {
		t.Fatalf("the key has the value %q", value.Content)
	}
}

func TestWritesThatWaitKeepTheirOrder(t *testing.T) {
	node, topic := loneWriter(t)
	for round := range 20 {
		key := fmt.Sprint("key/", round)
		ok(t, node.Suspend())
		first := beginSet(limit(t), topic, key, "first")
		untilCallsWait(t, 1)
		second := beginSet(limit(t), topic, key, "second")
		untilCallsWait(t, 2)

		ok(t, node.Resume())
		ok(t, <-first)
		ok(t, <-second)
		value, err := topic.Get(key)
		ok(t, err)
		if string(value.Content) != "second" {
			t.Fatalf("the write %q has won", value.Content)
		}
	}
}

func TestClosingEndsWritesThatWait(t *testing.T) {
	for _, closes := range []string{"topic", "node"} {
		node, topic := loneWriter(t)
		ok(t, node.Suspend())
		var results []<-chan error
		for range 8 {
			results = append(results, beginSet(limit(t), topic, "key", "content"))
		}
		untilCallsWait(t, 1)

		if closes == "topic" {
			ok(t, topic.Close())
		} else {
			ok(t, node.Close())
		}
		for _, result := range results {
			is(t, <-result, dtt.ErrClosed)
		}
		is(t, topic.Delete(limit(t), "key"), dtt.ErrClosed)
	}
}

func TestAWriteThatFailsAtOnceHasItsOwnError(t *testing.T) {
	_, topic := loneWriter(t)
	is(t, topic.Set(limit(t), "key/#", nil), dtt.ErrInvalidArgument)
	is(t, topic.Set(limit(t), "key", make([]byte, 64<<10+1)), dtt.ErrTooLarge)
	ok(t, topic.Set(limit(t), "key", nil))
}
