package dtt

// #include <dtt.h>
import "C"

// NewTicket makes the ticket of a new version 2 topic, which nobody can guess. Whoever has the ticket can join: [Node.JoinTicket].
//
// A ticket is as secret as a topic's secret: show it only to people who should be members. They see the name, which may be empty and
// has no other effect.
func NewTicket(name string) (string, error) {
	var ticket *C.char
	err := try(func(err why) status { return C.dtt_ticket_create(text(name), &ticket, err) })
	return take(ticket), err
}

// TicketFromSecret makes the ticket of the version 2 topic that [Node.Join] joins by this name and secret.
func TicketFromSecret(name, secret string) (string, error) {
	var ticket *C.char
	err := try(func(err why) status {
		return C.dtt_ticket_from_secret(bytesOf(name), C.size_t(len(name)), bytesOf(secret), C.size_t(len(secret)), &ticket, err)
	})
	return take(ticket), err
}

// PublicTopicTicket makes the ticket of the public topic with this name. A public topic has no secret, so whoever knows or guesses its
// name can read and publish.
func PublicTopicTicket(name string) (string, error) {
	var ticket *C.char
	err := try(func(err why) status {
		return C.dtt_ticket_public_topic(bytesOf(name), C.size_t(len(name)), &ticket, err)
	})
	return take(ticket), err
}

// TicketName returns the name in a ticket, or an error that says what is wrong with the ticket.
func TicketName(ticket string) (string, error) {
	var name *C.char
	err := try(func(err why) status { return C.dtt_ticket_name(text(ticket), &name, err) })
	return take(name), err
}

// TicketOwner returns the owner of a ticket's topic, or nil if that is not managed.
func TicketOwner(ticket string) (*NodeID, error) {
	var isManaged C.bool
	var owner NodeID
	err := try(func(err why) status { return C.dtt_ticket_owner(text(ticket), &isManaged, data(owner[:]), err) })
	if !isManaged {
		return nil, err
	}
	return &owner, nil
}

// IsInvitation tells whether a ticket comes from [Topic.Invite]. Only the owner knows whether it can still be used.
func IsInvitation(ticket string) (bool, error) {
	var is C.bool
	err := try(func(err why) status { return C.dtt_ticket_is_invitation(text(ticket), &is, err) })
	return bool(is), err
}
