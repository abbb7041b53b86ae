package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"sync"
	"time"
)

// Node has what topics need: an endpoint, the gossip layer and the DHT. A topic stays open as long as its node, even if the program has
// forgotten the topic. If a program forgets a node and its topics, it closes when the garbage collector finds them.
type Node struct {
	id     NodeID
	handle *handle[*C.dtt_node_t]
	// The handles of open topics, by their ids. They are kept for topics that only stand: to the garbage collector, a topic that is
	// never asked again is forgotten.
	topics sync.Map
}

// NewNode starts a node. It returns when the sockets are bound. The DHT and the relay connection open in the background.
func NewNode(ctx context.Context, options ...NodeOption) (*Node, error) {
	config, err := newConfig()
	if err != nil {
		return nil, err
	}
	defer C.dtt_config_free(config)
	for _, option := range options {
		if err := option.setNode(config); err != nil {
			return nil, err
		}
	}
	var pointer *C.dtt_node_t
	err = wait(ctx, func() error {
		return try(func(err why) status { return C.dtt_node_spawn(config, &pointer, err) })
	})
	if err != nil {
		return nil, err
	}
	node := &Node{handle: newHandle(pointer, func(node *C.dtt_node_t) { C.dtt_node_free(node) })}
	return node, node.do(func(n *C.dtt_node_t, err why) status {
		return C.dtt_node_id(n, data(node.id[:]), err)
	})
}

func (n *Node) do(call func(*C.dtt_node_t, why) status) error {
	return n.handle.do(call)
}

// ID returns the node's id.
func (n *Node) ID() NodeID { return n.id }

// Join joins a topic by its name and a secret that its members share. Both may have any bytes.
//
// It returns once the topic is open, and the node looks for other members in the background. Next, call [Topic.Events]
// to receive, [Topic.Broadcast] to publish, or [Topic.Joined] to wait for a neighbor.
//
// Without the secret, nobody can find the topic or take part, unless the option protocol selects version 1. A wrong
// secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds, which
// [Node.JoinTicket] avoids. Version 2 refuses an empty secret: see [PublicTopicTicket].
//
// Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of the
// first call. Closing one handle closes them all.
//
// Errors:
//   - [ErrInvalidArgument]: an option is invalid, the topic is open with another rotation, or the log cannot be opened,
//     as when another process has it (IsLogLocked of the [Error]).
//   - [ErrSystem]: no thread can be started, or the stored access list of a managed topic is unusable.
//   - [ErrClosed]: the node is closed.
func (n *Node) Join(ctx context.Context, name, secret string, options ...JoinOption) (*Topic, error) {
	return n.join(ctx, options, func(node *C.dtt_node_t, with *C.dtt_join_options_t, out **C.dtt_topic_t, err why) status {
		return C.dtt_node_join(node, bytesOf(name), C.size_t(len(name)), bytesOf(secret), C.size_t(len(secret)), with, out, err)
	})
}

// JoinTicket joins a version 2 topic by a ticket: [NewTicket], [Topic.Ticket]. If the ticket names nodes, the topic dials them at once,
// and also looks in the DHT.
//
// With an invitation, the call waits until the owner has admitted this node. It fails with [ErrRefused] if the
// invitation is not valid or the node was removed, and with [ErrNotAMember] if the owner cannot be reached. Such a join
// needs a log or the option state_dir.
func (n *Node) JoinTicket(ctx context.Context, ticket string, options ...JoinOption) (*Topic, error) {
	return n.join(ctx, options, func(node *C.dtt_node_t, with *C.dtt_join_options_t, out **C.dtt_topic_t, err why) status {
		return C.dtt_node_join_ticket(node, text(ticket), with, out, err)
	})
}

// JoinID joins a topic of protocol version 1 by its id.
func (n *Node) JoinID(ctx context.Context, id TopicID, secret string, options ...JoinOption) (*Topic, error) {
	return n.join(ctx, options, func(node *C.dtt_node_t, with *C.dtt_join_options_t, out **C.dtt_topic_t, err why) status {
		return C.dtt_node_join_id(node, data(id[:]), C.size_t(len(id)), bytesOf(secret), C.size_t(len(secret)), with, out, err)
	})
}

func (n *Node) join(
	ctx context.Context, options []JoinOption,
	call func(*C.dtt_node_t, *C.dtt_join_options_t, **C.dtt_topic_t, why) status,
) (*Topic, error) {
	config, err := newConfig()
	if err != nil {
		return nil, err
	}
	defer C.dtt_config_free(config)
	with := joining{config: config}
	if err := try(func(err why) status { return C.dtt_join_options_new(&with.options, err) }); err != nil {
		return nil, err
	}
	defer C.dtt_join_options_free(with.options)
	for _, option := range options {
		if err := option.setJoin(&with); err != nil {
			return nil, err
		}
	}
	err = try(func(err why) status {
		return C.dtt_join_options_set_config(with.options, config, err)
	})
	if err != nil {
		return nil, err
	}
	var pointer *C.dtt_topic_t
	err = n.handle.wait(ctx, func(node *C.dtt_node_t, err why) status {
		return call(node, with.options, &pointer, err)
	})
	if err != nil {
		return nil, err
	}
	return n.newTopic(pointer)
}

// Addresses returns where the node can be reached, as far as it knows now, as [Topic.JoinPeer] takes it: relay URLs and IP addresses
// with ports, with commas between them.
func (n *Node) Addresses() (string, error) {
	var addresses *C.char
	err := n.do(func(n *C.dtt_node_t, err why) status {
		return C.dtt_node_addresses(n, &addresses, err)
	})
	return take(addresses), err
}

// PeerPath says how a node reaches a peer.
type PeerPath struct {
	// Relayed says that the packets go through a relay or another member, and not directly.
	Relayed bool
	// RoundTrip is the smoothed round-trip time.
	RoundTrip time.Duration
}

// Path returns how the node reaches a peer now, such as a neighbor. It is nil if the node has no connection to it.
func (n *Node) Path(peer NodeID) (*PeerPath, error) {
	var kind C.int
	var roundTrip C.uint64_t
	err := n.do(func(n *C.dtt_node_t, err why) status {
		return C.dtt_node_path(n, data(peer[:]), C.size_t(len(peer)), &kind, &roundTrip, err)
	})
	if err != nil || kind == C.DTT_PATH_NONE {
		return nil, err
	}
	return &PeerPath{kind == C.DTT_PATH_RELAYED, time.Duration(roundTrip) * time.Microsecond}, nil
}

// Stats returns what the node has done.
func (n *Node) Stats(ctx context.Context) (NodeStats, error) {
	var values [C.DTT_NODE_STATS]uint64
	err := n.handle.wait(ctx, func(n *C.dtt_node_t, err why) status {
		return C.dtt_node_stats(n, (*C.uint64_t)(&values[0]), C.DTT_NODE_STATS, err)
	})
	if err != nil {
		return NodeStats{}, err
	}
	return newNodeStats(values[:]), nil
}

// NetworkChanged tells the node that the network may have changed. Most systems notice by themselves.
func (n *Node) NetworkChanged() error {
	return n.do(func(n *C.dtt_node_t, err why) status { return C.dtt_node_network_changed(n, err) })
}

// Pause makes the node's topics look nothing up, publish nothing, and dial nobody by themselves until [Node.Resume]. Neighbors stay as
// long as the system lets packets through.
func (n *Node) Pause() error {
	return n.do(func(n *C.dtt_node_t, err why) status { return C.dtt_node_pause(n, err) })
}

// Suspend closes the node's sockets, stops its timers and unlocks its files until [Node.Resume]. Topics and subscriptions stay valid.
// Broadcasts and requests wait for the node to resume, or time out.
func (n *Node) Suspend() error {
	return n.do(func(n *C.dtt_node_t, err why) status { return C.dtt_node_suspend(n, err) })
}

// Sync sends what is pending and fetches what is missing, on all topics. It returns nil when that is done. A topic without another
// member is never done. [Node.SyncReport] has the details.
//
// A paused or suspended node is active meanwhile, and is paused or suspended again before Sync returns. If the context ends, that
// happens in the background: [Node.Suspend] waits for it.
//
// Errors:
//   - the context's error, or [ErrTimeout]: calling again can help. ErrTimeout follows a pause, or the loss of the only keeper.
//   - [ErrLost]: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
//   - [ErrRefused]: a table of values is full, on this node or on all responding members.
//   - [ErrSystem]: a log cannot be written.
//   - [ErrClosed]: the node or one of its topics is closed.
func (n *Node) Sync(ctx context.Context) error {
	return n.handle.wait(ctx, func(n *C.dtt_node_t, err why) status { return C.dtt_node_sync(n, C.DTT_FOREVER, err) })
}

// SyncReport is the result of [Node.SyncReport].
type SyncReport struct {
	// Outcome says why the call ended: "complete", "timed_out", "interrupted", "topic_closed", "keeper_lost", "table_full",
	// "values_unconfirmed", "log_failed" or "messages_lost". Later versions may have more names.
	Outcome string
	// KeeperAnswered says that, on every topic, another member that is a keeper answered the call's catch-up or has confirmed its
	// messages.
	KeeperAnswered bool
}

// SyncReport sends what is pending and fetches what is missing, on all topics, and reports the outcome.
//
// It returns with the outcome "complete" once the node has caught up with the responding members, and its new messages
// and values are confirmed. That covers the broadcasts and writes that were begun before the call. Otherwise it ends at
// the context's deadline, or earlier if it cannot finish. A topic without another member is never complete.
//
// Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
// "messages_lost", and the next can be complete without those messages. The other outcomes are "table_full",
// "values_unconfirmed", "topic_closed" and "log_failed", and later versions may add more.
//
// A member that has a message only in memory can complete the call too. KeeperAnswered says whether a keeper has
// answered on every topic, and is true even if that keeper has declined the message. So delete your own copy only after
// [Topic.Confirm] has succeeded for one or more stores, or after a complete call with [WithDeliveryKeepers] set to
// keepers other than this node.
// That call covers only the messages published since the last call that was complete or reported a loss. It
// covers messages of earlier runs only if the node has an intact log.
//
// A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
// reserves the last 0.5 s for that. A canceled context is an error.
//
// Errors:
//   - [ErrClosed]: the node is closed. An incomplete outcome is no error.
func (n *Node) SyncReport(ctx context.Context) (SyncReport, error) {
	var outcome *C.char
	var keeperAnswered C.bool
	err := n.handle.waitWithLimit(ctx, func(n *C.dtt_node_t, limit C.uint64_t, err why) status {
		return C.dtt_node_sync_report(n, limit, &outcome, &keeperAnswered, err)
	})
	return SyncReport{take(outcome), bool(keeperAnswered)}, err
}

// IsSuspended tells whether the node is suspended.
func (n *Node) IsSuspended() (suspended bool) {
	n.do(func(n *C.dtt_node_t, _ why) status {
		suspended = bool(C.dtt_node_is_suspended(n))
		return C.DTT_OK
	})
	return suspended
}

// Resume ends a pause or a suspension. Topics without neighbors look for one at once.
func (n *Node) Resume() error {
	return n.do(func(n *C.dtt_node_t, err why) status { return C.dtt_node_resume(n, err) })
}

// IsPaused tells whether the node is paused or suspended.
func (n *Node) IsPaused() (paused bool) {
	n.do(func(n *C.dtt_node_t, _ why) status {
		paused = bool(C.dtt_node_is_paused(n))
		return C.DTT_OK
	})
	return paused
}
