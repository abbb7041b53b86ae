package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"
)

// Value is the value of one key in a topic's table.
type Value struct {
	// Key has 1 to 255 bytes, with a slash between its levels.
	Key     string
	Content []byte
	// Deleted says that the key has no value anymore. Only [Topic.Watch] gives such a value.
	Deleted bool
	// Author is the member that wrote it. Its signature proves that.
	Author NodeID
	// SentAt is when it was written, by its author's clock, which may be wrong.
	SentAt time.Time
	// IsReplayed says that [Topic.Watch] gives it as a present value, and not as a change: this node had it when the watch began, or got
	// it by its first catch-up with another member.
	IsReplayed bool
}

func newValue(v *C.dtt_value_t) Value {
	value := Value{
		Key:        C.GoString(C.dtt_value_key(v)),
		Deleted:    bool(C.dtt_value_is_deleted(v)),
		Author:     nodeID(C.dtt_value_author(v)),
		SentAt:     time.UnixMilli(int64(C.dtt_value_sent_at_ms(v))),
		IsReplayed: bool(C.dtt_value_is_replayed(v)),
	}
	if !value.Deleted {
		var length C.size_t
		content := C.dtt_value_data(v, &length)
		value.Content = copied(content, length)
	}
	return value
}

// checkText refuses what is no text of C.
func checkText(argument, text string) error {
	switch {
	case strings.ContainsRune(text, 0):
		return &Error{Status: ErrInvalidArgument, Message: fmt.Sprintf("%s: %.255q has a NUL character", argument, text)}
	case !utf8.ValidString(text):
		return &Error{Status: ErrInvalidArgument, Message: fmt.Sprintf("%s: %.255q is not UTF-8", argument, text)}
	}
	return nil
}

// WriteOption is an option of [Topic.Set] and [Topic.Delete].
type WriteOption func(*writing)

type writing struct{ stores C.int32_t }

// WithStores makes a write also wait until so many keepers, at most 8, have it on disk. With 0, it waits for one keeper or, if none can
// be reached, for any member. If the context ends during that wait, the write has happened all the same.
func WithStores(stores uint) WriteOption {
	return func(w *writing) { w.stores = C.int32_t(min(stores, math.MaxInt32)) }
}

// Set sets a key's retained value, which replaces the earlier one on every member.
//
// It returns once the write is in this node's table. With a log, that works offline unless the node is suspended, and
// the write survives a crash of the process. Without a log, the first write waits until the node has caught up with
// another member. With [WithStores], the call also waits for keepers, as [Topic.Confirm] does. Members read the value
// with [Topic.Watch] or [Topic.Values].
//
// A key has 1 to 255 bytes of UTF-8 without NUL, + or #, and a slash separates its levels. A write wins over every
// value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later, if the
// writers' clocks are right.
//
// Errors:
//   - [ErrInvalidArgument]: the key is invalid, or more than 8 stores are asked for.
//   - [ErrTooLarge]: the content exceeds 64 KiB.
//   - [ErrTimeout]: the context's deadline has passed. IsWritten of the [Error] says whether the write has happened.
//   - [ErrRefused]: the table would exceed [WithValuesSize], or the topic is managed and this node may not write.
//   - [ErrSystem]: the log cannot be written, as on a full disk.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) Set(ctx context.Context, key string, content []byte, options ...WriteOption) error {
	return t.write(ctx, key, options, func(t *C.dtt_topic_t, stores C.int32_t, limit C.uint64_t, err why) status {
		return C.dtt_topic_set(t, text(key), data(content), C.size_t(len(content)), stores, limit, err)
	})
}

// Delete deletes a key's value on every member. It is a write like [Topic.Set].
func (t *Topic) Delete(ctx context.Context, key string, options ...WriteOption) error {
	return t.write(ctx, key, options, func(t *C.dtt_topic_t, stores C.int32_t, limit C.uint64_t, err why) status {
		return C.dtt_topic_delete(t, text(key), stores, limit, err)
	})
}

func (t *Topic) write(ctx context.Context, key string, options []WriteOption, call func(*C.dtt_topic_t, C.int32_t, C.uint64_t, why) status) error {
	if err := checkText("key", key); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	chosen := writing{stores: C.DTT_NO_STORES}
	for _, option := range options {
		option(&chosen)
	}
	return t.waitWithLimit(ctx, func(t *C.dtt_topic_t, limit C.uint64_t, err why) status { return call(t, chosen.stores, limit, err) })
}

// Get returns the value that this node has for a key now, or nil. It asks no other member.
func (t *Topic) Get(key string) (*Value, error) {
	if err := checkText("key", key); err != nil {
		return nil, err
	}
	var found *C.dtt_value_t
	err := t.do(func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_get(t, text(key), &found, err) })
	if found == nil {
		return nil, err
	}
	defer C.dtt_value_free(found)
	value := newValue(found)
	return &value, nil
}

// Values catches up with the neighbors and the responding keepers, and returns the values whose keys match a filter. In a filter, +
// matches one level, and a final # zero or more. While no other member is there, it waits until the context ends.
func (t *Topic) Values(ctx context.Context, filter string) (map[string]Value, error) {
	return t.table(ctx, filter, func(t *C.dtt_topic_t, out **C.dtt_values_t, err why) status {
		return C.dtt_topic_values(t, text(filter), C.DTT_FOREVER, out, err)
	})
}

// LocalValues is like [Topic.Values], with what this node has now. It asks no other member, so it works offline.
func (t *Topic) LocalValues(filter string) (map[string]Value, error) {
	return t.table(context.Background(), filter, func(t *C.dtt_topic_t, out **C.dtt_values_t, err why) status {
		return C.dtt_topic_local_values(t, text(filter), out, err)
	})
}

func (t *Topic) table(ctx context.Context, filter string, find func(*C.dtt_topic_t, **C.dtt_values_t, why) status) (map[string]Value, error) {
	if err := checkText("filter", filter); err != nil {
		return nil, err
	}
	var list *C.dtt_values_t
	if err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return find(t, &list, err) }); err != nil {
		return nil, err
	}
	defer C.dtt_values_free(list)
	values := map[string]Value{}
	for i := range C.dtt_values_count(list) {
		value := newValue(C.dtt_values_get(list, i))
		values[value.Key] = value
	}
	return values, nil
}

// Watch follows the retained values whose keys match a filter.
//
// In a filter, + matches one level of a key, and a final # zero or more.
//
// The call returns at once. Each loop yields the values that this node has now, and then each change, this node's own
// too, until the topic closes. The loop also yields the errors, among them that of an ended context.
//
// IsReplayed tells present values from changes. Deleted marks a deletion. A slow reader skips intermediate values of a
// key, and always gets the latest. To wait until the node has the other members' values, use [Topic.Values].
//
// Errors:
//   - [ErrInvalidArgument]: the filter is invalid, or [WithValuesKeys] excludes every key that it could match.
//   - [ErrRefused]: this node was removed from the managed topic.
//   - [ErrClosed]: the topic is closed.
func (t *Topic) Watch(ctx context.Context, filter string) iter.Seq2[Value, error] {
	return func(yield func(Value, error) bool) {
		if err := t.follow(ctx, filter, func(value Value) bool { return yield(value, nil) }); err != nil {
			yield(Value{}, err)
		}
	}
}

func (t *Topic) follow(ctx context.Context, filter string, yield func(Value) bool) error {
	if err := checkText("filter", filter); err != nil {
		return err
	}
	var changes *C.dtt_watch_t
	if err := t.do(func(t *C.dtt_topic_t, err why) status { return C.dtt_topic_watch(t, text(filter), &changes, err) }); err != nil {
		return err
	}
	defer C.dtt_watch_free(changes)
	// The garbage collector would close the node of a topic that only this loop uses.
	defer runtime.KeepAlive(t)
	for {
		var next *C.dtt_value_t
		err := wait(ctx, func() error {
			return try(func(err why) status { return C.dtt_watch_next(changes, C.DTT_FOREVER, &next, err) })
		})
		if errors.Is(err, ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		value := newValue(next)
		C.dtt_value_free(next)
		if !yield(value) {
			return nil
		}
	}
}
