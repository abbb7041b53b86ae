package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
)

// Close closes the topic with all its handles, and tells the neighbors. Calls that wait return [ErrClosed]. Events in its
// subscriptions can still be received. Closing twice is fine.
//
// Without a log, it first waits until another member has acknowledged the newest message and write. That wait ends 30 s after their
// call, or later while bytes move. A given [WithCloseTimeout] replaces the 30 s, and [WithDeliveryConfirmOnClose] turns the wait and
// its error off. A call that is deferred does not wait during a panic. To end the wait yourself, use [Topic.CloseContext].
//
// A deferred call drops its error. So the error also goes to [slog.Default], unless a logger of [SetLogger] takes warnings.
//
// Errors:
//   - [ErrTimeout]: no member has acknowledged the newest message or write, which may be lost. Or telling the neighbors takes longer
//     than [WithCloseTimeout], and goes on in the background.
//   - [ErrSystem]: the disk has refused the rest of the log.
func (t *Topic) Close() error { return t.CloseContext(context.Background()) }

// CloseContext is like [Topic.Close], and the wait for an acknowledgment also ends with the context. The topic closes all the same. If
// closing then fails, the error also matches that of the context.
func (t *Topic) CloseContext(ctx context.Context) error {
	defer t.loop.close()
	t.node.topics.CompareAndDelete(t.id, t.handle)
	endWait := func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_end_close_wait(t, err) }
	end := func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_close(t, err) }
	return t.handle.deliverAndClose(ctx, endWait, end)
}

// Close closes all topics as [Topic.Close] does, tells the peers, and frees the node's ports. Calls that wait return [ErrClosed], and so
// do further calls. After the wait for acknowledgments, it takes as long as [WithCloseTimeout] says at most, unless a slow disk needs
// longer to close a log. Closing twice is fine.
//
// Go runs no exit handlers, so a program that ends without this call may lose its newest messages.
func (n *Node) Close() error { return n.CloseContext(context.Background()) }

// CloseContext is like [Node.Close], with a context as in [Topic.CloseContext].
func (n *Node) CloseContext(ctx context.Context) error {
	defer n.topics.Clear()
	endWait := func(n *C.dtt_node_t, err why) status { return C.dtt_node_end_close_wait(n, err) }
	end := func(n *C.dtt_node_t, err why) status { return C.dtt_node_close(n, err) }
	return n.handle.deliverAndClose(ctx, endWait, end)
}

// deliverAndClose closes a topic or a node. The function endWait ends the wait for an acknowledgment.
func (h *handle[P]) deliverAndClose(ctx context.Context, endWait, end func(pointer P, err why) status) error {
	if isPanicking() {
		h.do(endWait)
	}
	stop := context.AfterFunc(ctx, func() { h.do(endWait) })
	defer stop()

	err := h.close(end)
	if err == nil {
		return nil
	}
	if !takesWarnings.Load() {
		slog.Warn("dtt: closing has failed", "error", err)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

// isPanicking tells whether a panic runs the deferred call that has led here. It looks at the stack, since recover would stop the panic.
func isPanicking() bool {
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for {
		frame, hasMore := frames.Next()
		if frame.Function == "runtime.gopanic" {
			return true
		}
		if !hasMore {
			return false
		}
	}
}
