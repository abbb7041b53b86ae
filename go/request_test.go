package dtt_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"dtt"
)

func requestAnyWithin(t *testing.T, topic *dtt.Topic, timeout time.Duration, options ...dtt.RequestOption) error {
	ctx, cancel := context.WithTimeout(limit(t), timeout)
	defer cancel()

	_, err := topic.RequestAnyWith(ctx, []byte("job"), options...)
	return err
}

func TestADeadlineDuringTheSearchSaysThatNoHandlerHasActed(t *testing.T) {
	topic := join(t, newNode(t))

	for _, options := range [][]dtt.RequestOption{nil, {dtt.WithWait(time.Hour)}} {
		err := requestAnyWithin(t, topic, time.Second, options...)
		is(t, err, dtt.ErrUnsupported)
		is(t, err, context.DeadlineExceeded)
	}

	err := requestAnyWithin(t, topic, time.Hour, dtt.WithWait(0))
	is(t, err, dtt.ErrUnsupported)
	if errors.Is(err, context.DeadlineExceeded) {
		t.Fatal("the deadline has not passed:", err)
	}
}

func TestADeadlineDuringAHandlerIsOnlyTheContextsError(t *testing.T) {
	_, topics := pair(t)
	var hasRun atomic.Bool
	ok(t, topics[1].OnCancelableRequest(func(ctx context.Context, _ dtt.NodeID, _ []byte) ([]byte, error) {
		hasRun.Store(true)
		<-ctx.Done()
		return nil, ctx.Err()
	}))

	// This is how a program repeats a job that must not run twice.
	err := requestAnyWithin(t, topics[0], time.Second)
	for errors.Is(err, dtt.ErrUnsupported) && !hasRun.Load() {
		err = requestAnyWithin(t, topics[0], time.Second)
	}
	if err != context.DeadlineExceeded {
		t.Fatal(err)
	}
}
