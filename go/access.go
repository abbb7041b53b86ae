package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"time"
)

// Role is what a member of a managed topic may do. Each includes the earlier ones.
type Role int32

const (
	// RoleReader receives, stores and forwards messages, and sends and answers requests.
	RoleReader Role = C.DTT_ROLE_READER
	// RoleWriter also publishes.
	RoleWriter Role = C.DTT_ROLE_WRITER
	// RoleAdmin also invites and removes.
	RoleAdmin Role = C.DTT_ROLE_ADMIN
)

// AccessList says who may take part in a managed topic.
type AccessList struct {
	// Version grows with each change.
	Version uint64
	Owner   NodeID
	// Members includes the owner, as an admin.
	Members map[NodeID]Role
	Removed []NodeID
	// HasConflict is true while the owner has yet to merge lists that contradict each other.
	HasConflict bool
}

// NewManagedTicket makes the ticket of a new managed topic, which only its owner and the keys that it admits can join. Each needs
// [WithSecretKey], and a log or a state directory. The owner needs a log.
func NewManagedTicket(owner NodeID) (string, error) {
	var ticket *C.char
	err := try(func(err why) status { return C.dtt_ticket_managed(data(owner[:]), C.size_t(len(owner)), &ticket, err) })
	return take(ticket), err
}

// Invite makes a ticket with which one key can call [Node.JoinTicket]. It expires after 1 s to 365 days. Only the owner and admins
// may change who has access, and the owner has to be reachable.
func (t *Topic) Invite(ctx context.Context, role Role, expires time.Duration) (string, error) {
	var invitation *C.char
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_invite(t, C.int32_t(role), C.uint64_t(max(expires.Milliseconds(), 0)), &invitation, err)
	})
	return take(invitation), err
}

// CancelInvitation makes an invitation worthless. It fails if that has been used.
func (t *Topic) CancelInvitation(ctx context.Context, invitation string) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_cancel_invitation(t, text(invitation), err) })
}

// Grant admits up to 256 keys, which then join by the topic's ticket, or raises their role.
func (t *Topic) Grant(ctx context.Context, role Role, keys ...NodeID) error {
	var ids []byte
	for _, key := range keys {
		ids = append(ids, key[:]...)
	}
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_grant(t, data(ids), C.size_t(len(keys)), C.int32_t(role), err)
	})
}

// Remove removes a key for good. Nothing that this node publishes afterward reaches it.
func (t *Topic) Remove(ctx context.Context, key NodeID) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_remove(t, data(key[:]), C.size_t(len(key)), err)
	})
}

// RemoveStolen removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid.
func (t *Topic) RemoveStolen(ctx context.Context, key NodeID) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_remove_stolen(t, data(key[:]), C.size_t(len(key)), err)
	})
}

// Access returns the list that this node has. When the node learns that it was removed, the topic closes, and this is refused.
func (t *Topic) Access() (AccessList, error) {
	var (
		ids, roles  []byte
		count       C.size_t = 1
		version     C.uint64_t
		hasConflict C.int
	)
	for int(count) > len(roles) {
		ids, roles = make([]byte, count*C.DTT_ID_LEN), make([]byte, count)
		err := t.handle.do(func(t *C.dtt_topic_t, err why) status {
			return C.dtt_topic_access(t, data(ids), data(roles), C.size_t(len(roles)), &count, &version, &hasConflict, err)
		})
		if err != nil {
			return AccessList{}, err
		}
	}
	list := AccessList{Version: uint64(version), Owner: NodeID(ids), Members: map[NodeID]Role{}, HasConflict: hasConflict != 0}
	for i, role := range roles[:count] {
		if id := NodeID(ids[i*C.DTT_ID_LEN:]); role == C.DTT_ROLE_REMOVED {
			list.Removed = append(list.Removed, id)
		} else {
			list.Members[id] = Role(role)
		}
	}
	return list, nil
}

// AccessAfter waits for a list with a higher version. It fails like [Topic.Access], and when the topic closes.
func (t *Topic) AccessAfter(ctx context.Context, version uint64) (AccessList, error) {
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_wait_access(t, C.uint64_t(version), C.DTT_FOREVER, err)
	})
	if err != nil {
		return AccessList{}, err
	}
	return t.Access()
}
