package dtt

// #include <dtt.h>
import "C"

import (
	"encoding/hex"
	"time"
	"unsafe"
)

// NodeID is a node's id: its public key.
type NodeID [C.DTT_ID_LEN]byte

// ParseNodeID reads an id as [NodeID.String] writes it.
func ParseNodeID(text string) (id NodeID, err error) {
	given, err := hex.DecodeString(text)
	if err != nil {
		return id, &Error{Status: ErrInvalidArgument, Message: "id: " + err.Error()}
	}
	err = try(func(err why) status {
		return C.dtt_node_id_check(data(given), C.size_t(len(given)), err)
	})
	if err == nil {
		id = NodeID(given)
	}
	return id, err
}

// String returns the id as 64 hexadecimal digits.
func (id NodeID) String() string { return hex.EncodeToString(id[:]) }

// Short returns the first ten digits, for people to see.
func (id NodeID) Short() string { return hex.EncodeToString(id[:5]) }

// MarshalText is for JSON and others.
func (id NodeID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText is for JSON and others.
func (id *NodeID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseNodeID(string(text))
	return err
}

// nodeID copies an id of the library's. It is zero if there is none.
func nodeID(id *C.uint8_t) NodeID {
	if id == nil {
		return NodeID{}
	}
	return *(*NodeID)(unsafe.Pointer(id))
}

// TopicID is a topic's id. That of a version 2 topic follows from the secret, and nobody can get in with it.
type TopicID [C.DTT_ID_LEN]byte

// TopicIDOf returns the id of the topic of protocol version 1 with this name.
func TopicIDOf(name string) (id TopicID) {
	C.dtt_topic_id_of_name(bytesOf(name), C.size_t(len(name)), data(id[:]), nil)
	return id
}

// String returns the id as 64 hexadecimal digits.
func (id TopicID) String() string { return hex.EncodeToString(id[:]) }

// Slot is where the DHT has the records of a topic of protocol version 1 for one minute: a mutable item of BEP 44.
type Slot struct {
	PublicKey, Salt [32]byte
	Target          [C.DTT_TARGET_LEN]byte
}

// Slot returns the place for a time.
func (id TopicID) Slot(at time.Time) (slot Slot) {
	minute := C.uint64_t(max(0, at.Unix()) / 60)
	C.dtt_topic_slot(data(id[:]), C.size_t(len(id)), minute, data(slot.PublicKey[:]), data(slot.Salt[:]), data(slot.Target[:]), nil)
	return slot
}

// SecretKey is a node's secret key. Printing it does not show it.
type SecretKey [C.DTT_KEY_LEN]byte

// NewSecretKey makes a new key from the system's random bytes.
func NewSecretKey() (key SecretKey, err error) {
	err = try(func(err why) status { return C.dtt_secret_key_generate(data(key[:]), err) })
	return key, err
}

// ID returns the id of the node with this key.
func (key SecretKey) ID() (id NodeID) {
	C.dtt_secret_key_id(data(key[:]), C.size_t(len(key)), data(id[:]), nil)
	return id
}

// String does not show the key.
func (key SecretKey) String() string { return "a secret key" }

// GoString does not show the key.
func (key SecretKey) GoString() string { return key.String() }
