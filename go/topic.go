package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"errors"
	"fmt"
	"unsafe"
)

// Topic is a topic that has been joined. It stays open until it or its node is closed, or until the garbage collector has found the
// node and all handles and subscriptions.
//
// Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
// payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
// calls fail with [ErrInvalidArgument]. For [Node.SyncReport], such a topic is complete when it has a neighbor.
type Topic struct {
	id     TopicID
	node   *Node
	handle *handle[*C.dtt_topic_t]
	loop   *loopQueue
}

func (n *Node) newTopic(pointer *C.dtt_topic_t) (*Topic, error) {
	handle := newHandle(pointer, func(topic *C.dtt_topic_t) { C.dtt_topic_free(topic) })
	topic := &Topic{node: n, handle: handle, loop: new(loopQueue)}
	err := topic.do(func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_id(t, data(topic.id[:]), err)
	})
	if err != nil {
		return nil, err
	}
	n.topics.Store(topic.id, topic.handle)
	return topic, nil
}

func (t *Topic) do(call func(*C.dtt_topic_t, why) status) error {
	return t.handle.do(call)
}

// ID returns the topic's id.
func (t *Topic) ID() TopicID { return t.id }

// State is the state of a topic.
type State int32

// The states of a topic.
const (
	// It is closed.
	StateClosed State = C.DTT_STATE_CLOSED
	// It looks for a first neighbor.
	StateLookingUp State = C.DTT_STATE_LOOKING_UP
	// It has a neighbor.
	StateJoined State = C.DTT_STATE_JOINED
	// Its last neighbor has gone, and it looks for another one.
	StateAlone State = C.DTT_STATE_ALONE
)

// String returns the state in words.
func (s State) String() string {
	switch s {
	case StateClosed:
		return "closed"
	case StateLookingUp:
		return "looking up"
	case StateJoined:
		return "joined"
	case StateAlone:
		return "alone"
	}
	return fmt.Sprintf("state %d", int32(s))
}

// State returns the present state.
func (t *Topic) State() (state State) {
	t.do(func(t *C.dtt_topic_t, _ why) status {
		state = State(C.dtt_topic_state(t))
		return C.DTT_OK
	})
	return state
}

// Joined waits until the topic has a neighbor. If the context's deadline comes first, the error says how far joining came, and is a
// [context.DeadlineExceeded]. The topic goes on looking.
func (t *Topic) Joined(ctx context.Context) error {
	return t.waitWithLimit(ctx, func(t *C.dtt_topic_t, limit C.uint64_t, err why) status {
		return C.dtt_topic_wait_joined(t, limit, err)
	})
}

// waitWithLimit is the handle's, but a timeout is also a [context.DeadlineExceeded].
func (t *Topic) waitWithLimit(ctx context.Context, call func(t *C.dtt_topic_t, limit C.uint64_t, err why) status) error {
	err := t.handle.waitWithLimit(ctx, call)
	if errors.Is(err, ErrTimeout) {
		return fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	}
	return err
}

// Broadcast publishes a message to all other members.
//
// It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot keep
// up. To learn that the message has arrived, publish it with [Topic.Post] instead, and call [Topic.Confirm]. If the
// context ends first, the message may still go out.
//
// It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member holds
// it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins within
// [WithDeliveryRecent] (3 s).
//
// Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and after
// [Topic.Flush] a loss of power. Without a log, [Topic.Close] waits until another member has the newest message.
//
// Errors:
//   - [ErrTooLarge]: the content exceeds [Topic.MaxMessageSize].
//   - [ErrTimeout]: the message was not queued within [WithTimeoutsBroadcastTimeout] (5 s). The neighbors or the disk
//     are too slow, or the node is suspended.
//   - [ErrRefused]: the topic is managed, and this node may not write.
//   - [ErrSystem]: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) Broadcast(ctx context.Context, message []byte) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_broadcast(t, data(message), C.size_t(len(message)), err)
	})
}

// BroadcastNeighbors sends a message to the direct neighbors only. It has to fit into one gossip message.
func (t *Topic) BroadcastNeighbors(ctx context.Context, message []byte) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_broadcast_neighbors(t, data(message), C.size_t(len(message)), err)
	})
}

// MaxMessageSize returns the most bytes that [Topic.Broadcast] takes.
func (t *Topic) MaxMessageSize() (size int) {
	t.do(func(t *C.dtt_topic_t, _ why) status {
		size = int(C.dtt_topic_max_message_size(t))
		return C.DTT_OK
	})
	return size
}

// Neighbors returns the direct neighbors.
func (t *Topic) Neighbors() (neighbors []NodeID, err error) {
	err = t.do(func(t *C.dtt_topic_t, err why) status {
		for count := C.size_t(8); ; {
			neighbors = make([]NodeID, count)
			status := C.dtt_topic_neighbors(t, (*C.uint8_t)(unsafe.Pointer(&neighbors[0])), C.size_t(len(neighbors)), &count, err)
			if status != C.DTT_OK || int(count) <= len(neighbors) {
				neighbors = neighbors[:count]
				return status
			}
		}
	})
	return neighbors, err
}

// JoinPeers joins peers that the program knows. Each join may make the peer drop a neighbor, so do not repeat it in a loop.
func (t *Topic) JoinPeers(ctx context.Context, peers ...NodeID) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_join_peers(t, (*C.uint8_t)(unsafe.Pointer(unsafe.SliceData(peers))), C.size_t(len(peers)), err)
	})
}

// JoinPeer joins a peer by its id and its addresses, as [Node.Addresses] returns them.
func (t *Topic) JoinPeer(ctx context.Context, peer NodeID, addresses string) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_join_peer(t, data(peer[:]), C.size_t(len(peer)), text(addresses), err)
	})
}

// Ticket makes a ticket for a version 2 topic, which lets others in without its name and secret: [Node.JoinTicket]. With addresses it
// names this node and some neighbors, and where they can be reached now.
func (t *Topic) Ticket(addresses bool) (string, error) {
	var ticket *C.char
	err := t.do(func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_ticket(t, C.bool(addresses), &ticket, err)
	})
	return take(ticket), err
}

// Protocol returns the version of the protocol that the topic speaks.
func (t *Topic) Protocol() Protocol {
	protocol := ProtocolV1
	t.do(func(t *C.dtt_topic_t, _ why) status {
		if C.dtt_topic_protocol(t) == 2 {
			protocol = ProtocolV2
		}
		return C.DTT_OK
	})
	return protocol
}

// Stats returns what the topic has done since it was joined.
func (t *Topic) Stats() (TopicStats, error) {
	var values [C.DTT_TOPIC_STATS]uint64
	err := t.do(func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_stats(t, (*C.uint64_t)(&values[0]), C.DTT_TOPIC_STATS, err)
	})
	if err != nil {
		return TopicStats{}, err
	}
	return newTopicStats(values[:]), nil
}

// DHTHealth returns what the topic's DHT client has done.
func (t *Topic) DHTHealth(ctx context.Context) (DHTHealth, error) {
	var values [C.DTT_NODE_STATS]uint64
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_dht_health(t, (*C.uint64_t)(&values[0]), C.DTT_NODE_STATS, err)
	})
	if err != nil {
		return DHTHealth{}, err
	}
	return newDHTHealth(values[:]), nil
}
