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
	// Names has the names that admins have given to keys, removed ones included. Several keys may have the same name.
	Names map[NodeID]string
}

// OpenInvitation is an invitation that can still be used.
type OpenInvitation struct {
	// Handle is 16 hexadecimal digits for [Topic.CancelInvitationByHandle]. They are no secret, and admit nobody.
	Handle string
	// Role is what its guest gets.
	Role Role
	// Name is what its guest gets. It may be empty.
	Name string
	// Issuer is the admin that has made it.
	Issuer    NodeID
	ExpiresIn time.Duration
}

// KeptHistory says which messages of a removed key stay valid.
type KeptHistory int32

const (
	// HistoryReachable keeps those that the owner or a reachable keeper has.
	HistoryReachable KeptHistory = C.DTT_HISTORY_REACHABLE
	// HistoryOwnerOnly keeps only those in the owner's log. This is for a stolen key.
	HistoryOwnerOnly KeptHistory = C.DTT_HISTORY_OWNER_ONLY
)

// Removal says what has become of a removed key's messages.
type Removal struct {
	// Kept is how many of its messages and values stay valid.
	Kept uint64
	// Unanswered has the keepers that did not answer. Messages that only they hold are void until [Topic.CollectHistory] reaches them.
	Unanswered []NodeID
	// IsPending says that the owner has yet to finish collecting. It goes on by itself, also after a restart.
	IsPending bool
}

// WithAccessDir joins a managed topic with one more folder for its access list, beside the log and the state directory. Any number of
// processes and keys may share it.
func WithAccessDir(path string) JoinOption {
	return joinOption(func(joining *joining) error {
		return try(func(err why) status { return C.dtt_join_options_set_access_dir(joining.options, text(path), err) })
	})
}

// WithAccessSource names the member that may supply the access list to a log that has messages but has lost its list. The topic's owner
// always may. Name only a member that knows of every removal. With its own id, a node goes on without a list.
func WithAccessSource(member NodeID) JoinOption {
	return joinOption(func(joining *joining) error {
		return try(func(err why) status {
			return C.dtt_join_options_set_access_source(joining.options, data(member[:]), C.size_t(len(member)), err)
		})
	})
}

// NewManagedTicket makes the ticket of a new managed topic, which only its owner and the keys that it admits can join. Each needs
// [WithSecretKey], and a log or a state directory. The owner needs a log.
func NewManagedTicket(owner NodeID) (string, error) {
	var ticket *C.char
	err := try(func(err why) status { return C.dtt_ticket_managed(data(owner[:]), C.size_t(len(owner)), &ticket, err) })
	return take(ticket), err
}

// Invite creates an invitation: a ticket that admits one key to a managed topic, with a role.
//
// It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the topic's
// secret. The guest passes it to [Node.JoinTicket] while the owner is online. [Topic.CancelInvitation] revokes an
// unused invitation.
//
// The owner's clock decides when the invitation expires. Only the owner and admins may invite, manage invitations,
// grant, remove others or collect, and those calls fail in the same ways.
//
// Errors:
//   - [ErrInvalidArgument]: the topic is not managed, the role is invalid, or expires is not between 1 s and 365 days.
//   - [ErrRefused]: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
//     open.
//   - [ErrNotAMember]: the owner cannot be reached.
//   - [ErrLost]: the owner's answer did not arrive. Repeating the call is safe.
//   - [ErrSystem]: the owner's disk is full.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) Invite(ctx context.Context, role Role, expires time.Duration) (string, error) {
	var invitation *C.char
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_invite(t, C.int32_t(role), milliseconds(expires), &invitation, err)
	})
	return take(invitation), err
}

// InviteNamed is like [Topic.Invite], and the guest gets a name of at most 64 bytes, without control characters.
func (t *Topic) InviteNamed(ctx context.Context, role Role, expires time.Duration, name string) (string, error) {
	if err := checkText("name", name); err != nil {
		return "", err
	}
	var invitation *C.char
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_invite_named(t, C.int32_t(role), milliseconds(expires), text(name), &invitation, err)
	})
	return take(invitation), err
}

// Invitations asks the owner for the invitations that can still be used, the oldest first.
func (t *Topic) Invitations(ctx context.Context) ([]OpenInvitation, error) {
	var list *C.dtt_invitations_t
	if err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_invitations(t, &list, err) }); err != nil {
		return nil, err
	}
	defer C.dtt_invitations_free(list)
	var open []OpenInvitation
	for i := range C.dtt_invitations_count(list) {
		invitation := C.dtt_invitations_get(list, i)
		open = append(open, OpenInvitation{
			Handle:    C.GoString(C.dtt_invitation_handle(invitation)),
			Role:      Role(C.dtt_invitation_role(invitation)),
			Name:      C.GoString(C.dtt_invitation_name(invitation)),
			Issuer:    nodeID(C.dtt_invitation_issuer(invitation)),
			ExpiresIn: time.Duration(C.dtt_invitation_expires_in_ms(invitation)) * time.Millisecond,
		})
	}
	return open, nil
}

// CancelInvitationByHandle is like [Topic.CancelInvitation], by the Handle of an [OpenInvitation].
func (t *Topic) CancelInvitationByHandle(ctx context.Context, handle string) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_cancel_invitation_by_handle(t, text(handle), err)
	})
}

// CancelInvitation revokes an invitation. It fails if that has been used.
func (t *Topic) CancelInvitation(ctx context.Context, invitation string) error {
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_cancel_invitation(t, text(invitation), err) })
}

// Grant admits up to 256 keys, which then join by the topic's ticket, or raises their role.
func (t *Topic) Grant(ctx context.Context, role Role, keys ...NodeID) error {
	ids := joinIDs(keys)
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_grant(t, data(ids), C.size_t(len(keys)), C.int32_t(role), err)
	})
}

// GrantNamed is like [Topic.Grant], and each key gets a name as in [Topic.InviteNamed]. An empty name deletes the present one.
func (t *Topic) GrantNamed(ctx context.Context, role Role, name string, keys ...NodeID) error {
	if err := checkText("name", name); err != nil {
		return err
	}
	ids := joinIDs(keys)
	return t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_grant_named(t, data(ids), C.size_t(len(keys)), C.int32_t(role), text(name), err)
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

// RemoveWith removes another key as [Topic.Remove] does, and waits up to limit until the owner has collected its messages. After the
// limit, the report is pending. If the key was removed before, the call starts no collection.
func (t *Topic) RemoveWith(ctx context.Context, key NodeID, history KeptHistory, limit time.Duration) (Removal, error) {
	return t.removal(ctx, func(t *C.dtt_topic_t, out **C.dtt_removal_t, err why) status {
		return C.dtt_topic_remove_with(t, data(key[:]), C.size_t(len(key)), C.int32_t(history), milliseconds(limit), out, err)
	})
}

// CollectHistory has the owner collect a removed key's messages again, from up to 8 keepers. Without any, it asks the advertised ones.
// Whatever these keepers hold of that key becomes valid. It takes up to 30 s.
func (t *Topic) CollectHistory(ctx context.Context, key NodeID, keepers ...NodeID) (Removal, error) {
	ids := joinIDs(keepers)
	return t.removal(ctx, func(t *C.dtt_topic_t, out **C.dtt_removal_t, err why) status {
		return C.dtt_topic_collect_history(t, data(key[:]), C.size_t(len(key)), data(ids), C.size_t(len(keepers)), out, err)
	})
}

func (t *Topic) removal(ctx context.Context, call func(*C.dtt_topic_t, **C.dtt_removal_t, why) status) (Removal, error) {
	var report *C.dtt_removal_t
	if err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return call(t, &report, err) }); err != nil {
		return Removal{}, err
	}
	defer C.dtt_removal_free(report)
	removal := Removal{Kept: uint64(C.dtt_removal_kept(report)), IsPending: bool(C.dtt_removal_is_pending(report))}
	for i := C.size_t(0); C.dtt_removal_unanswered(report, i) != nil; i++ {
		removal.Unanswered = append(removal.Unanswered, nodeID(C.dtt_removal_unanswered(report, i)))
	}
	return removal, nil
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
	var names *C.dtt_names_t
	if err := t.handle.do(func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_names(t, &names, err) }); err != nil {
		return AccessList{}, err
	}
	defer C.dtt_names_free(names)
	list.Names = map[NodeID]string{}
	for i := range C.dtt_names_count(names) {
		list.Names[nodeID(C.dtt_names_id(names, i))] = C.GoString(C.dtt_names_name(names, i))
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
