package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"sync"
	"sync/atomic"
)

// writeCall is the library's function that sets or deletes one key.
type writeCall func(t *C.dtt_topic_t, stores C.int32_t, limit C.uint64_t, err why) status

// writeOrder keeps a topic's writes in the order of their calls, although a write may need two attempts.
type writeOrder struct {
	// A write fills this channel's only slot until it is done, or has its final place in the library's queue. Unlike a mutex, a channel
	// admits those who wait in order.
	beginning chan struct{}
	// The number of calls that have not returned, among those that wait for no keeper.
	open atomic.Int32
}

func newWriteOrder() *writeOrder { return &writeOrder{beginning: make(chan struct{}, 1)} }

// write makes a write in up to two attempts.
//
// The library runs each write on its own threads. To learn of the result by a callback, as [wait] does, costs more than a write itself.
// So the first attempt blocks this thread, as a call from C does. Its time limit is 0, so a write that would have to wait gives up
// within a tick of the library's clock, and has changed nothing. The second attempt holds no thread, and follows the context.
func (t *Topic) write(ctx context.Context, key string, options []WriteOption, call writeCall) error {
	if err := checkText("key", key); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	chosen := writing{stores: C.DTT_NO_STORES}
	for _, option := range options {
		option(&chosen)
	}

	// A write that waits for keepers is never done at once. Nor is one behind another write, and its attempt would delay all later ones.
	mayBeDoneAtOnce := false
	if chosen.stores == C.DTT_NO_STORES {
		mayBeDoneAtOnce = t.writes.open.Add(1) == 1
		defer t.writes.open.Add(-1)
	}

	t.writes.beginning <- struct{}{}
	admitNext := sync.OnceFunc(func() { <-t.writes.beginning })
	defer admitNext()

	if mayBeDoneAtOnce {
		err := t.do(func(t *C.dtt_topic_t, err why) status { return call(t, chosen.stores, 0, err) })
		// Any error may be due to the time limit. For example, a managed topic refuses a write until it has its access list.
		if err == nil {
			return nil
		}
	}
	return t.waitWithLimit(ctx, func(t *C.dtt_topic_t, limit C.uint64_t, err why) status {
		defer admitNext()
		return call(t, chosen.stores, limit, err)
	})
}
