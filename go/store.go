package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"iter"
)

// LastPage is the cursor of a log's last page: [Topic.StoredBefore].
const LastPage uint64 = C.DTT_LAST_PAGE

// StoredAfter returns what the topic's log has after a cursor, or after 0 for all of it. The loop ends by itself behind what the log had
// at its beginning, and waits for no other member. The events are [Received], [Missed], and [Lagged] if the cursor is not one of this log
// or a part of the log cannot be read.
func (t *Topic) StoredAfter(ctx context.Context, cursor uint64) iter.Seq2[Event, error] {
	return t.eventsOf(ctx, func(t *C.dtt_topic_t, out **C.dtt_events_t, err why) status {
		return C.dtt_topic_stored_after(t, C.uint64_t(cursor), out, err)
	})
}

// StoredBefore returns a page of the topic's log: its last entries before a cursor or [LastPage], the oldest first. The cursor of a
// page's first message gives the page before it, which has no message at the beginning of the log. Otherwise like [Topic.StoredAfter].
func (t *Topic) StoredBefore(ctx context.Context, cursor, count uint64) ([]Event, error) {
	entries := t.eventsOf(ctx, func(t *C.dtt_topic_t, out **C.dtt_events_t, err why) status {
		return C.dtt_topic_stored_before(t, C.uint64_t(cursor), C.uint64_t(count), out, err)
	})
	var page []Event
	for entry, err := range entries {
		if err != nil {
			return nil, err
		}
		page = append(page, entry)
	}
	return page, nil
}

// Commit saves a cursor in the log, as the position of the reader that [WithLogReader] names.
//
// It returns when the position is on disk. Call it with a message's Cursor after handling that message. Each later
// subscriber begins after the position, also after a crash or a loss of power. A commit covers all earlier messages, so a
// fast reader can commit once for many.
//
// A lower cursor rewinds later subscribers, and 0 rewinds them to the start of the log. So do not commit a message to the
// neighbors, whose Cursor is 0.
//
// Commits are saved in the order of their calls. While the node is suspended, the call waits until the node resumes, or until the
// reader's subscription, the topic or the node closes.
//
// The error is [ErrInvalidArgument] if the topic has no reader or the cursor is not one of this log, [ErrSystem] if the log
// cannot be written, and [ErrClosed] if the topic is closed or closing has ended the wait.
func (t *Topic) Commit(ctx context.Context, cursor uint64) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_commit(t, C.uint64_t(cursor), err)
	})
}

// lastCommit returns the cursor after which a new subscription of [WithLogReader] would begin.
func (t *Topic) lastCommit() (cursor uint64) {
	t.do(func(t *C.dtt_topic_t, _ why) status {
		cursor = uint64(C.dtt_topic_last_commit(t))
		return C.DTT_OK
	})
	return cursor
}

// Flush waits until all that is in the topic's log survives a loss of power. The error is [ErrSystem] if the disk does not take it.
func (t *Topic) Flush(ctx context.Context) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_flush(t, err) })
}

// Backup writes a consistent copy of the log's file while the topic runs. The copy is a closed log, and replaces the file at path. The
// error is [ErrSystem] if the copy cannot be written.
func (t *Topic) Backup(ctx context.Context, path string) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_backup(t, text(path), err) })
}

// DeleteLog closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other members
// have: a later join fetches it again. If the context ends meanwhile, the deletion may go on.
func (t *Topic) DeleteLog(ctx context.Context) error {
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_delete_log(t, err) })
	if err != nil {
		return err
	}
	return t.Close()
}
