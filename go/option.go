package dtt

// #include <dtt.h>
import "C"

import (
	"fmt"
	"strings"
	"time"
)

// NodeOption sets something of a node, and of its topics: [NewNode].
type NodeOption interface {
	setNode(config *C.dtt_config_t) error
}

// JoinOption sets something of a topic: [Node.Join].
type JoinOption interface {
	setJoin(joining *joining) error
}

// TopicOption is an option that a topic has. Given to a node, it counts for all topics of the node that do not set it.
type TopicOption interface {
	NodeOption
	JoinOption
}

// joining is what a topic is joined with.
type joining struct {
	config  *C.dtt_config_t
	options *C.dtt_join_options_t
}

// setting is an option by its key.
type setting struct{ key, value string }

func (s setting) setNode(config *C.dtt_config_t) error {
	return try(func(err why) status {
		return C.dtt_config_set(config, text(s.key), text(s.value), err)
	})
}

// String leaves the value out, since a relay's URL may hold a token.
func (s setting) String() string { return strings.TrimSpace("option " + s.key) }

// GoString does the same for %#v.
func (s setting) GoString() string { return s.String() }

func (s setting) ofNode() NodeOption   { return s }
func (s setting) ofTopic() TopicOption { return topicSetting{s} }

type topicSetting struct{ setting }

func (s topicSetting) setJoin(joining *joining) error { return s.setNode(joining.config) }

// WithOptions sets several options by their keys: "key=value" with commas between them. docs/options.md has all keys. A program can
// pass on an environment variable with it. A topic refuses options that only a node has.
func WithOptions(options string) TopicOption { return topicSetting{setting{"", options}} }

func (s topicSetting) setNode(config *C.dtt_config_t) error {
	if s.key != "" {
		return s.setting.setNode(config)
	}
	return try(func(err why) status { return C.dtt_config_set_all(config, text(s.value), err) })
}

type nodeOption func(config *C.dtt_config_t) error

func (set nodeOption) setNode(config *C.dtt_config_t) error { return set(config) }

// WithSecretKey sets the node's secret key, from which its id follows. Without it, each node gets a new key.
func WithSecretKey(key SecretKey) NodeOption {
	return nodeOption(func(config *C.dtt_config_t) error {
		return try(func(err why) status {
			return C.dtt_config_set_secret_key(config, data(key[:]), C.size_t(len(key)), err)
		})
	})
}

// WithTestnet makes the node use this DHT and loopback only, so that nothing reaches beyond this machine. Its list of nodes is what
// [Testnet.Bootstrap] returns and dtt-testnet prints.
func WithTestnet(bootstrap string) NodeOption {
	return nodeOption(func(config *C.dtt_config_t) error {
		return try(func(err why) status {
			return C.dtt_config_use_testnet(config, text(bootstrap), err)
		})
	})
}

func newConfig() (config *C.dtt_config_t, err error) {
	err = try(func(err why) status { return C.dtt_config_new(&config, err) })
	return config, err
}

// list is the text of an option with several values.
func list[T any](values []T) string {
	if len(values) == 0 {
		return "none"
	}
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = fmt.Sprint(value)
	}
	return strings.Join(texts, ",")
}

// Never is a time in the statistics that has not come yet.
const Never time.Duration = -1

func duration(milliseconds uint64) time.Duration {
	if milliseconds == C.DTT_NEVER {
		return Never
	}
	return time.Duration(milliseconds) * time.Millisecond
}
