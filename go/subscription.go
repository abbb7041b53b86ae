package dtt

/*
#include <dtt.h>

// A message, in one call.
typedef struct {
    dtt_event_kind_t kind;
    const uint8_t *author, *from, *data;
    size_t length;
    uint64_t session, number, sent_at, cursor;
    bool is_signed, is_replayed, is_late, is_direct, is_neighbors_only;
} message_t;

static inline dtt_status_t next(dtt_events_t *events, dtt_event_t **event, message_t *out, dtt_error_t **error) {
    dtt_status_t status = dtt_events_try_recv(events, event, error);
    if (status != DTT_OK) return status;
    const dtt_event_t *e = *event;
    out->kind = dtt_event_kind(e);
    if (out->kind != DTT_EVENT_RECEIVED) return status;
    out->author = dtt_event_author(e);
    out->from = dtt_event_peer(e);
    out->data = dtt_event_data(e, &out->length);
    out->session = dtt_event_session(e);
    out->number = dtt_event_number(e);
    out->sent_at = dtt_event_sent_at_ms(e);
    out->cursor = dtt_event_cursor(e);
    out->is_signed = dtt_event_is_signed(e);
    out->is_replayed = dtt_event_is_replayed(e);
    out->is_late = dtt_event_is_late(e);
    out->is_direct = dtt_event_is_direct(e);
    out->is_neighbors_only = dtt_event_is_neighbors_only(e);
    return status;
}
*/
import "C"

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"
)

// Subscription is a queue of events of its own. It collects events until it is closed, and keeps the topic open. If the program is slow
// and the queue is full ([WithEventCapacity]), the oldest events go, and [Lagged] says how many.
type Subscription struct {
	handle *handle[*C.dtt_events_t]
	bell   *bell
	// Whoever has it waits at the bell.
	turn chan struct{}
	// Whether it began after the last commit of [WithLogReader].
	isNamedReader bool
	// The next message is the one after this cursor. Only the loops over [Topic.Events] use it, one at a time.
	cursor uint64
}

// Events returns the topic's events, for a loop. The loop ends when the topic is closed and everything has been received. If the
// context ends, the last error is that of the context.
//
// The first loop has the events since the topic was joined (until then, the last 4 MiB of messages are kept). Leaving it loses nothing:
// the next loop goes on with the next event. A loop that begins while that one runs is an independent subscriber, which begins with the
// present state and neighbors and ends with the loop.
//
// With a log, the first loop resumes where the last run has stopped, as [Topic.Subscribe] says. The event at which a panic, a return or
// a break leaves the last loop comes again in the next run. With [WithLogReader], each loop begins after the last [Topic.Commit].
func (t *Topic) Events(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		subscription, release, err := t.loop.take(t)
		if errors.Is(err, ErrClosed) {
			return
		}
		if err != nil {
			yield(nil, err)
			return
		}
		defer release()

		for event, err := range subscription.Events(ctx) {
			if message, isMessage := event.(Received); isMessage && message.Cursor != 0 {
				subscription.cursor = message.Cursor
			}
			if !yield(event, err) {
				return
			}
		}
	}
}

// loopQueue is the subscription that the loops over [Topic.Events] pass on to each other.
type loopQueue struct {
	lock sync.Mutex
	// It is nil before the first loop.
	subscription      *Subscription
	isTaken, isClosed bool
}

// take returns the subscription for a loop, and what the loop calls at its end.
func (q *loopQueue) take(topic *Topic) (_ *Subscription, release func(), err error) {
	lastCommit := topic.lastCommit()
	isOpen := topic.State() != StateClosed

	q.lock.Lock()
	defer q.lock.Unlock()
	if q.isTaken || q.isClosed {
		independent, err := topic.Subscribe()
		return independent, func() { independent.Close() }, err
	}

	// The last loop's body may have failed for a message. If this loop went on behind that message, its first commit would cover it.
	// A closed topic takes no commit, so its queue goes on as it is.
	if last := q.subscription; isOpen && last != nil && last.isNamedReader && last.cursor != lastCommit {
		last.Close()
		q.subscription = nil
	}

	if q.subscription == nil {
		first, err := topic.Subscribe()
		if err != nil {
			return nil, nil, err
		}
		first.cursor = lastCommit
		q.subscription = first
	}
	q.isTaken = true
	return q.subscription, func() { q.change(func() { q.isTaken = false }) }, nil
}

// close frees the subscription, once no loop has it.
func (q *loopQueue) close() { q.change(func() { q.isClosed = true }) }

func (q *loopQueue) change(change func()) {
	q.lock.Lock()
	defer q.lock.Unlock()
	if change(); q.isClosed && !q.isTaken && q.subscription != nil {
		q.subscription.Close()
		q.subscription = nil
	}
}

// Subscribe creates a subscriber with its own event queue.
//
// It returns at once. Read the events with [Subscription.Events] or [Subscription.Next], and close the subscription
// afterward. For a single loop, [Topic.Events] is shorter. When the topic closes, the queue ends after the events in
// it.
//
// The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
// further one begins with the present state and neighbors. This node's own broadcasts do not come back.
//
// A subscriber that falls behind by more than [WithEventCapacity] events loses the oldest ones, and gets [Lagged].
//
// With a log, the topic's first subscriber resumes. It gets what the last run has left unhandled and what was published meanwhile,
// flagged IsReplayed, and it reads from the log when it falls behind. An event counts as handled when any goroutine asks for the next
// one. So a message may come again, but none is skipped.
//
// With [WithLogReader], each subscriber is instead like one of [Topic.SubscribeAfter], and begins after the cursor of the
// last [Topic.Commit].
//
// Errors:
//   - [ErrSystem]: no file descriptor is left.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) Subscribe() (*Subscription, error) {
	return t.subscribe(func(t *C.dtt_topic_t, out **C.dtt_events_t, err why) status {
		return C.dtt_topic_subscribe(t, out, err)
	})
}

// SubscribeAfter creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
//
// It returns at once. Pass the Cursor of the last message that the program has handled, or 0 for the whole log.
//
// Each message comes once, and an author's messages come in order. They include this node's own, and those published
// while it was away, if a member still holds them. [HistoryEnd] says that the node has caught up, and never comes while
// it is alone. Messages that the log has trimmed unread are reported as [Missed] or [Lagged]. A cursor that the log
// does not know gives [Lagged], and then the whole log.
//
// Save the cursor after handling each message. A program that ends in between gets that message again. To stop at the
// end of the log, use [Topic.StoredAfter].
//
// Errors:
//   - [ErrInvalidArgument]: the topic has no log ([WithLogPath]).
//   - [ErrSystem]: no file descriptor is left.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) SubscribeAfter(cursor uint64) (*Subscription, error) {
	return t.subscribe(func(t *C.dtt_topic_t, out **C.dtt_events_t, err why) status {
		return C.dtt_topic_subscribe_after(t, C.uint64_t(cursor), out, err)
	})
}

func (t *Topic) subscribe(take func(*C.dtt_topic_t, **C.dtt_events_t, why) status) (*Subscription, error) {
	var events *C.dtt_events_t
	err := t.do(func(t *C.dtt_topic_t, err why) status { return take(t, &events, err) })
	if err != nil {
		return nil, err
	}
	bell, err := watch(func(fd *C.int, err why) status { return C.dtt_events_fd(events, fd, err) })
	if err != nil {
		C.dtt_events_free(events)
		return nil, err
	}
	free := func(events *C.dtt_events_t) { C.dtt_events_free(events) }
	isNamedReader := bool(C.dtt_events_is_named_reader(events))
	return &Subscription{newHandle(events, free), bell, make(chan struct{}, 1), isNamedReader, 0}, nil
}

// eventsOf returns a loop that takes a queue of its own, and closes it at its end.
func (t *Topic) eventsOf(ctx context.Context, take func(*C.dtt_topic_t, **C.dtt_events_t, why) status) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		subscription, err := t.subscribe(take)
		if err != nil {
			yield(nil, err)
			return
		}
		defer subscription.Close()
		subscription.Events(ctx)(yield)
	}
}

// Events returns the events for a loop, like [Topic.Events]. A later loop goes on where this one stopped.
func (s *Subscription) Events(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for {
			event, err := s.Next(ctx)
			if errors.Is(err, ErrClosed) || !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// Next waits for the next event. If several goroutines wait, each event goes to one of them. The error is [ErrClosed] when everything
// has been received and nothing will come. For a subscriber that resumes, the call says that all earlier events were handled.
func (s *Subscription) Next(ctx context.Context) (Event, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	event, err := s.take()
	if !errors.Is(err, empty) {
		return event, err
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ended := s.bell.until(ctx, func() bool {
		event, err = s.take()
		return !errors.Is(err, empty)
	})
	if ended != nil {
		return nil, ended
	}
	return event, err
}

// take returns the next event if there is one now.
func (s *Subscription) take() (event Event, err error) {
	err = s.handle.do(func(events *C.dtt_events_t, err why) status {
		var taken *C.dtt_event_t
		var message C.message_t
		status := C.next(events, &taken, &message, err)
		if status == C.DTT_OK {
			defer C.dtt_event_free(taken)
			if message.kind == C.DTT_EVENT_RECEIVED {
				event = received(&message)
			} else {
				event = newEvent(message.kind, taken)
			}
		}
		return status
	})
	return event, err
}

func received(m *C.message_t) Received {
	message := Received{
		MessageID:       MessageID{nodeID(m.author), uint64(m.session), uint64(m.number)},
		Content:         copied(m.data, m.length),
		From:            nodeID(m.from),
		IsSigned:        bool(m.is_signed),
		IsReplayed:      bool(m.is_replayed),
		Cursor:          uint64(m.cursor),
		IsLate:          bool(m.is_late),
		IsDirect:        bool(m.is_direct),
		IsNeighborsOnly: bool(m.is_neighbors_only),
	}
	if m.author != nil {
		message.SentAt = time.UnixMilli(int64(m.sent_at))
	}
	return message
}

// Close ends the subscription, and whatever waits for its events. The topic goes on. Closing twice is fine.
func (s *Subscription) Close() error {
	err := s.handle.close(func(events *C.dtt_events_t, err why) status {
		return C.dtt_events_close(events, err)
	})
	s.bell.file.Close()
	return err
}
