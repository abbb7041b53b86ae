package dtt

// #include <dtt.h>
import "C"

import "time"

// Event is something that happened on a topic: one of the types below. Later versions may have more, so ignore others.
type Event interface{ event() }

// MessageID identifies a message everywhere and forever. The numbers begin anew whenever the author joins the topic, and each time is
// a session of its own. It is zero on a topic of protocol version 1.
type MessageID struct {
	// Author is the node that wrote the message.
	Author NodeID
	// Session is larger for a later session.
	Session uint64
	// Number counts the author's messages from 0 on.
	Number uint64
}

// Received is a message.
type Received struct {
	MessageID
	Content []byte
	// SentAt is the time by the author's clock, which may be wrong.
	SentAt time.Time
	// From is the node that handed the message over, which need not be its author.
	From NodeID
	// IsSigned tells whether the author has signed the message. If not, any member may have written it.
	IsSigned bool
	// IsReplayed tells that the message was sent before this node joined. A subscriber that resumes may have had it in the last run.
	IsReplayed bool
	// Cursor is the message's place in the topic's log: [Topic.SubscribeAfter].
	Cursor uint64
	// IsLate tells that a later message of its author has come before it, since nobody who had this one could be reached in time.
	IsLate bool
	// IsDirect tells that the message came straight from its author.
	IsDirect bool
	// IsNeighborsOnly tells that the message was sent to its author's neighbors only: [Topic.BroadcastNeighbors].
	IsNeighborsOnly bool
}

// NeighborUp says that a node became a direct neighbor.
type NeighborUp struct{ Peer NodeID }

// NeighborDown says that a direct neighbor went.
type NeighborDown struct{ Peer NodeID }

// Lagged says that events are missing here, since the program was too slow, or since no member can name the messages that this
// node may have missed.
type Lagged struct {
	// Missed is how many, or [MissedUnknown].
	Missed uint64
}

// MissedUnknown stands for a number of events that nobody has counted.
const MissedUnknown uint64 = C.DTT_MISSED_UNKNOWN

// Missed says that messages of an author are missing here, which no other member had.
type Missed struct {
	Author NodeID
	// First is the number of the first one.
	First uint64
	Count uint64
	// Session is the author's session, as in [MessageID]. It is 0 if a log of format 1 has noted the loss.
	Session uint64
}

// StateChanged says that the topic looks for neighbors, has joined, or is alone again.
type StateChanged struct{ State State }

// KeyInUse says that another process uses this node's key. Each node needs a key of its own.
type KeyInUse struct{}

// HistoryEnd says that the history has come which the program asked for, also if there was no message.
type HistoryEnd struct{}

// MemberJoined says that another member has come, neighbor or not. This event and the two after it come once [Topic.Members] was
// called.
type MemberJoined struct{ Member Member }

// MemberChanged says that a member has another name or status.
type MemberChanged struct{ Member Member }

// MemberLeft says that a member has left, or cannot be reached by anyone.
type MemberLeft struct{ Member Member }

// Other is an event that this version does not know.
type Other struct{}

func (Received) event()      {}
func (NeighborUp) event()    {}
func (NeighborDown) event()  {}
func (Lagged) event()        {}
func (Missed) event()        {}
func (StateChanged) event()  {}
func (KeyInUse) event()      {}
func (HistoryEnd) event()    {}
func (MemberJoined) event()  {}
func (MemberChanged) event() {}
func (MemberLeft) event()    {}
func (Other) event()         {}

// newEvent copies an event of the library's that is no message.
func newEvent(kind C.dtt_event_kind_t, e *C.dtt_event_t) Event {
	switch kind {
	case C.DTT_EVENT_NEIGHBOR_UP:
		return NeighborUp{nodeID(C.dtt_event_peer(e))}
	case C.DTT_EVENT_NEIGHBOR_DOWN:
		return NeighborDown{nodeID(C.dtt_event_peer(e))}
	case C.DTT_EVENT_LAGGED:
		return Lagged{uint64(C.dtt_event_missed(e))}
	case C.DTT_EVENT_MISSED:
		return Missed{
			Author:  nodeID(C.dtt_event_author(e)),
			First:   uint64(C.dtt_event_number(e)),
			Count:   uint64(C.dtt_event_missed(e)),
			Session: uint64(C.dtt_event_session(e)),
		}
	case C.DTT_EVENT_STATE_CHANGED:
		return StateChanged{State(C.dtt_event_state(e))}
	case C.DTT_EVENT_KEY_IN_USE:
		return KeyInUse{}
	case C.DTT_EVENT_HISTORY_END:
		return HistoryEnd{}
	case C.DTT_EVENT_MEMBER_JOINED:
		return MemberJoined{newMember(C.dtt_event_member(e))}
	case C.DTT_EVENT_MEMBER_CHANGED:
		return MemberChanged{newMember(C.dtt_event_member(e))}
	case C.DTT_EVENT_MEMBER_LEFT:
		return MemberLeft{newMember(C.dtt_event_member(e))}
	}
	return Other{}
}
