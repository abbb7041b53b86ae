package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"iter"
	"time"
)

// Member is a member of a topic, and what it says of itself.
type Member struct {
	ID NodeID
	// Nick is a name for people. Several members may have the same.
	Nick   string
	Status []byte
	// Since is when the member joined, by its own clock.
	Since time.Time
}

func newMember(m *C.dtt_member_t) Member {
	var length C.size_t
	status := C.dtt_member_status(m, &length)
	member := Member{ID: nodeID(C.dtt_member_id(m)), Nick: C.GoString(C.dtt_member_nick(m)), Status: copied(status, length)}
	if since := C.dtt_member_since_ms(m); since != 0 {
		member.Since = time.UnixMilli(int64(since))
	}
	return member
}

// Members returns the other members of a version 2 topic, neighbors or not. The first call takes 2 s at most. From then on, events tell
// who comes and goes.
func (t *Topic) Members(ctx context.Context) ([]Member, error) {
	return t.list(ctx, func(t *C.dtt_topic_t, out **C.dtt_members_t, err why) status {
		return C.dtt_topic_members(t, out, err)
	})
}

// MemberChanges returns who comes, changes and goes, for a loop: [MemberJoined], [MemberChanged] and [MemberLeft]. Each loop begins with
// [MemberJoined] for the members that are there, and turns on presence like [Topic.Members]. It never lags: a loop that falls behind gets
// the net change. It ends when the topic is closed.
func (t *Topic) MemberChanges(ctx context.Context) iter.Seq2[Event, error] {
	return t.eventsOf(ctx, func(t *C.dtt_topic_t, out **C.dtt_events_t, err why) status {
		return C.dtt_topic_member_changes(t, out, err)
	})
}

// Holders returns the members that have a message, or whose programs were told of it, as far as they answer within some seconds.
func (t *Topic) Holders(ctx context.Context, message MessageID) ([]Member, error) {
	return t.list(ctx, func(t *C.dtt_topic_t, out **C.dtt_members_t, err why) status {
		author := message.Author
		return C.dtt_topic_holders(t, data(author[:]), C.size_t(len(author)), C.uint64_t(message.Session), C.uint64_t(message.Number), out, err)
	})
}

// Confirm waits until other members have a message that this node has published. [Topic.Post] gives its id.
//
// The argument stores counts keepers, which are other members with a log. The call returns once that many are connected
// and have stored the message. For 1, an earlier confirmation suffices while no keeper is connected or being dialed. If
// the topic may have no keeper, pass 0: the call then waits for one keeper or, if no responding keeper would accept the
// message, for a member without a log to deliver it. By default, such a member gets no message from more than 3 s
// before its join. Leaves confirm nothing.
// Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
//
// If the context ends first, the message may still arrive, and the call can be repeated. To wait for all of this node's
// new messages, use [Node.SyncReport].
//
// Errors:
//   - [context.DeadlineExceeded], for [errors.Is]: the error names each keeper that has declined the message, and why.
//   - [ErrInvalidArgument]: stores exceeds 8, or this node has not published the message.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) Confirm(ctx context.Context, message MessageID, stores uint) error {
	return t.waitWithLimit(ctx, func(t *C.dtt_topic_t, limit C.uint64_t, err why) status {
		author, session, number := message.Author, C.uint64_t(message.Session), C.uint64_t(message.Number)
		return C.dtt_topic_confirm(t, data(author[:]), C.size_t(len(author)), session, number, C.size_t(stores), limit, err)
	})
}

func (t *Topic) list(ctx context.Context, find func(*C.dtt_topic_t, **C.dtt_members_t, why) status) ([]Member, error) {
	var list *C.dtt_members_t
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return find(t, &list, err) })
	if err != nil {
		return nil, err
	}
	defer C.dtt_members_free(list)
	members := make([]Member, C.dtt_members_count(list))
	for i := range members {
		members[i] = newMember(C.dtt_members_get(list, C.size_t(i)))
	}
	return members, nil
}

// SetNick sets this node's name on the topic, for other members to see: at most 64 bytes.
func (t *Topic) SetNick(nick string) error {
	return t.do(func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_set_nick(t, text(nick), err)
	})
}

// SetStatus sets what this node says of itself to the other members: at most 1,024 bytes.
func (t *Topic) SetStatus(content []byte) error {
	return t.do(func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_set_status(t, data(content), C.size_t(len(content)), err)
	})
}

// WithNick joins with a nick: see [Topic.SetNick].
func WithNick(nick string) JoinOption {
	return joinOption(func(joining *joining) error {
		return try(func(err why) status { return C.dtt_join_options_set_nick(joining.options, text(nick), err) })
	})
}

// WithStatus joins with a status: see [Topic.SetStatus].
func WithStatus(content []byte) JoinOption {
	return joinOption(func(joining *joining) error {
		return try(func(err why) status {
			return C.dtt_join_options_set_status(joining.options, data(content), C.size_t(len(content)), err)
		})
	})
}

// Post is like [Topic.Broadcast], and returns the message's id.
func (t *Topic) Post(ctx context.Context, message []byte) (id MessageID, err error) {
	var author NodeID
	var session, number C.uint64_t
	err = t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_post(t, data(message), C.size_t(len(message)), data(author[:]), &session, &number, err)
	})
	return MessageID{author, uint64(session), uint64(number)}, err
}

// CursorBefore returns the cursor that precedes the last count messages of the topic's log, for [Topic.SubscribeAfter].
func (t *Topic) CursorBefore(count uint64) (uint64, error) {
	var cursor C.uint64_t
	err := t.do(func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_cursor_before(t, C.uint64_t(count), &cursor, err)
	})
	return uint64(cursor), err
}
