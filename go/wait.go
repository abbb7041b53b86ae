package dtt

/*
#include <dtt.h>

void dttWake(void *userdata);
void dttWakeEnd(void *userdata);

static inline dtt_status_t wake_by(dtt_call_t *call, uintptr_t woken, dtt_error_t **error) {
    return dtt_call_set_callback(call, dttWake, (void *)woken, dttWakeEnd, error);
}
*/
import "C"

import (
	"context"
	"errors"
	"os"
	"runtime"
	"runtime/cgo"
	"syscall"
	"time"
	"unsafe"
)

// wait makes a call of the library until it is done or the context ends. It holds neither a thread nor a descriptor: the library
// tells by a callback when the call is worth making again.
func wait(ctx context.Context, call func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var begun *C.dtt_call_t
	if err := try(func(err why) status { return C.dtt_call_new(&begun, err) }); err != nil {
		return err
	}
	// This ends what is not done.
	defer C.dtt_call_free(begun)
	var result error
	look := func() bool {
		// The library knows the call by its thread.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		C.dtt_call_enter(begun, nil)
		defer C.dtt_call_enter(nil, nil)
		result = call()
		return !errors.Is(result, empty)
	}
	if look() {
		return result
	}
	woken := make(chan struct{}, 1)
	handle := cgo.NewHandle(woken)
	if err := try(func(err why) status { return C.wake_by(begun, C.uintptr_t(handle), err) }); err != nil {
		handle.Delete()
		return err
	}
	for !look() {
		select {
		case <-woken:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return result
}

//export dttWake
func dttWake(userdata unsafe.Pointer) {
	select {
	case cgo.Handle(userdata).Value().(chan struct{}) <- struct{}{}:
	default:
	}
}

//export dttWakeEnd
func dttWakeEnd(userdata unsafe.Pointer) { cgo.Handle(userdata).Delete() }

// bell is a descriptor that is readable when there may be something new.
type bell struct {
	file *os.File
	conn syscall.RawConn
}

// watch makes Go's poller watch a descriptor of the library. Go closes what it watches, so it gets a descriptor of its own.
func watch(find func(fd *C.int, err why) status) (*bell, error) {
	var theirs C.int
	if err := try(func(err why) status { return find(&theirs, err) }); err != nil {
		return nil, err
	}
	syscall.ForkLock.RLock()
	fd, err := syscall.Dup(int(theirs))
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, &Error{Status: ErrSystem, Message: "no descriptor: " + err.Error()}
	}
	file := os.NewFile(uintptr(fd), "dtt")
	conn, err := file.SyscallConn()
	return &bell{file, conn}, err
}

// until calls a function whenever there may be something new, until it returns true or the context ends.
func (b *bell) until(ctx context.Context, look func() bool) error {
	ended := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		b.file.SetReadDeadline(time.Unix(1, 0))
		close(ended)
	})
	err := b.conn.Read(func(uintptr) bool { return look() })
	if !stop() {
		<-ended
		b.file.SetReadDeadline(time.Time{})
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return ctx.Err()
	case err != nil:
		return closed
	}
	return nil
}
