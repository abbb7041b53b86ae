package dtt

/*
#include <dtt.h>

void dttRotate(void *userdata, uint8_t *topic, uint64_t minute, uint8_t *secret, uint8_t *seed);
void dttRotationEnd(void *userdata);

static inline dtt_status_t set_rotation(dtt_join_options_t *options, uintptr_t rotation, dtt_error_t **error) {
    return dtt_join_options_set_rotation(options, (dtt_rotation_t)dttRotate, (void *)rotation, dttRotationEnd, error);
}
*/
import "C"

import (
	"runtime/cgo"
	"sync"
	"time"
	"unsafe"
)

type joinOption func(joining *joining) error

func (set joinOption) setJoin(joining *joining) error { return set(joining) }

// Schedule changes the secret of a topic at certain times. So a member can be thrown out.
type Schedule struct {
	handle *handle[*C.dtt_schedule_t]
}

// NewSchedule makes a schedule without any change: the topic's own secret counts.
func NewSchedule() (*Schedule, error) {
	var pointer *C.dtt_schedule_t
	err := try(func(err why) status { return C.dtt_schedule_new(&pointer, err) })
	if err != nil {
		return nil, err
	}
	return &Schedule{newHandle(pointer, func(schedule *C.dtt_schedule_t) { C.dtt_schedule_free(schedule) })}, nil
}

// Change makes members need another secret from a time on. It counts from the first half hour that begins then or later, which is
// returned.
//
// All members make the same changes, in time: an hour is early enough for a topic that is joined. Whoever lacks one is no member from
// then on. A program that starts again makes all changes before it joins, those of the past as well.
func (s *Schedule) Change(from time.Time, secret string) (begins time.Time, err error) {
	var at C.uint64_t
	err = s.handle.do(func(s *C.dtt_schedule_t, err why) status {
		return C.dtt_schedule_change(s, C.uint64_t(max(0, from.UnixMilli())), bytesOf(secret), C.size_t(len(secret)), &at, err)
	})
	if err != nil {
		return begins, err
	}
	return time.UnixMilli(int64(at)), nil
}

// WithSchedule makes a topic follow a schedule.
func WithSchedule(schedule *Schedule) JoinOption {
	return joinOption(func(joining *joining) error {
		return schedule.handle.do(func(s *C.dtt_schedule_t, err why) status {
			return C.dtt_join_options_set_schedule(joining.options, s, err)
		})
	})
}

// Rotation is a way of your own to change the keys of a topic with time. All members must use the same.
type Rotation struct {
	seed   func(topic TopicID, minute uint64, secret [32]byte) [32]byte
	lock   sync.Mutex
	uses   int
	handle cgo.Handle
}

// NewRotation makes a rotation of a function. It derives the seed of a topic's keys from the topic's id, the time in minutes since 1970,
// and the hash of the secret. The seed of a version 2 topic holds for half an hour, and decides where the topic is and who is let in.
//
// The library's threads call the function, several at once. It must be quick, and must not use nodes or topics. [DefaultSeed] is what the
// library does.
func NewRotation(seed func(topic TopicID, minute uint64, secret [32]byte) [32]byte) *Rotation {
	return &Rotation{seed: seed}
}

// WithRotation makes a topic use a rotation. To join a topic again, use the same [Rotation].
func WithRotation(rotation *Rotation) JoinOption {
	return joinOption(func(joining *joining) error {
		// The library compares rotations by this number, and needs it until the last topic is gone.
		handle := rotation.use(1)
		err := try(func(err why) status {
			return C.set_rotation(joining.options, C.uintptr_t(handle), err)
		})
		if err != nil {
			rotation.use(-1)
		}
		return err
	})
}

func (r *Rotation) use(more int) cgo.Handle {
	r.lock.Lock()
	defer r.lock.Unlock()
	if r.uses == 0 {
		r.handle = cgo.NewHandle(r)
	}
	if r.uses += more; r.uses == 0 {
		r.handle.Delete()
	}
	return r.handle
}

//export dttRotate
func dttRotate(userdata unsafe.Pointer, topic *C.uint8_t, minute C.uint64_t, secret, seed *C.uint8_t) {
	rotation := cgo.Handle(userdata).Value().(*Rotation)
	bytes := func(at *C.uint8_t) *[32]byte { return (*[32]byte)(unsafe.Pointer(at)) }
	*bytes(seed) = rotation.seed(*bytes(topic), uint64(minute), *bytes(secret))
}

//export dttRotationEnd
func dttRotationEnd(userdata unsafe.Pointer) { cgo.Handle(userdata).Value().(*Rotation).use(-1) }

// DefaultSeed is the library's own rotation: see [NewRotation].
func DefaultSeed(topic TopicID, minute uint64, secret [32]byte) (seed [32]byte) {
	C.dtt_rotation_default(data(topic[:]), 32, C.uint64_t(minute), data(secret[:]), 32, data(seed[:]), nil)
	return seed
}
