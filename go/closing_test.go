package dtt_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"dtt"
)

// unheard returns a topic whose message nobody acknowledges. A wait for that would outlast the test's timeout.
func unheard(t *testing.T) (*dtt.Node, *dtt.Topic) {
	node := newNode(t, dtt.WithCloseTimeout(time.Hour))
	topic := join(t, node)
	ok(t, topic.Broadcast(limit(t), []byte("unheard")))
	return node, topic
}

func TestACancellationEndsTheWaitOfClosing(t *testing.T) {
	t.Parallel()
	for _, closesNode := range []bool{false, true} {
		node, topic := unheard(t)
		closeContext := topic.CloseContext
		if closesNode {
			closeContext = node.CloseContext
		}
		ctx, cancel := context.WithCancel(limit(t))
		go func() {
			// The topic takes no message once the wait has begun.
			for !errors.Is(topic.Broadcast(ctx, nil), dtt.ErrClosed) && ctx.Err() == nil {
				time.Sleep(time.Millisecond)
			}
			cancel()
		}()

		err := closeContext(ctx)
		is(t, err, context.Canceled)
		is(t, err, dtt.ErrTimeout)
		ok(t, node.Close())
	}
}

// It replaces the process's logger, so it runs alone.
func TestAPanicEndsTheWaitOfADeferredCloseWhichLogsItsError(t *testing.T) {
	var logged bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	defer func() {
		if value := recover(); value != "the job has failed" {
			t.Errorf("the panic is %v", value)
		}
		if !strings.Contains(logged.String(), "no other member has acknowledged") {
			t.Errorf("the log has %q", logged.String())
		}
	}()

	node, _ := unheard(t)
	defer node.Close()
	panic("the job has failed")
}

func TestClosingTheSubscriptionEndsACommitOnASuspendedNode(t *testing.T) {
	t.Parallel()
	node := newNode(t, dtt.WithLogPath(t.TempDir()+"/log"), dtt.WithLogReader("printer"))
	topic := join(t, node)
	ok(t, topic.Broadcast(limit(t), []byte("note")))
	subscription := subscribe(t, topic)
	cursor := until(t, subscription, says("note")).Cursor
	ok(t, node.Suspend())

	committed := make(chan error)
	go func() { committed <- topic.Commit(limit(t), cursor) }()
	ok(t, subscription.Close())
	is(t, <-committed, dtt.ErrClosed)
}
