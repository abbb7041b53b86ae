package dtt

// #include <dtt.h>
import "C"

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"
)

// handle is an object of the library. It is freed when it is closed, or when the garbage collector finds it.
type handle[P comparable] struct {
	// Calls share it. Freeing has it alone. No call that waits has it, except for closing.
	lock    sync.RWMutex
	pointer P
	free    func(P)
	cleanup runtime.Cleanup
}

func newHandle[P comparable](pointer P, free func(P)) *handle[P] {
	h := &handle[P]{pointer: pointer, free: free}
	h.cleanup = runtime.AddCleanup(h, free, pointer)
	return h
}

// do makes a call that does not wait.
func (h *handle[P]) do(call func(pointer P, err why) status) error {
	h.lock.RLock()
	defer h.lock.RUnlock()
	var none P
	if h.pointer == none {
		return closed
	}
	return try(func(err why) status { return call(h.pointer, err) })
}

// wait makes a call that may wait, until it is done or the context ends.
func (h *handle[P]) wait(ctx context.Context, call func(pointer P, err why) status) error {
	return wait(ctx, func() error { return h.do(call) })
}

// waitWithLimit makes a call that gets the context's deadline as its time limit.
func (h *handle[P]) waitWithLimit(ctx context.Context, call func(pointer P, limit C.uint64_t, err why) status) error {
	limit := C.uint64_t(C.DTT_FOREVER)
	canceled, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	if deadline, is := ctx.Deadline(); is {
		// The library watches the deadline, since it knows more then than the context does.
		limit = C.uint64_t(max(0, time.Until(deadline).Milliseconds()+1))
	}
	defer context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
	})()
	return h.wait(canceled, func(pointer P, err why) status { return call(pointer, limit, err) })
}

// close wakes whatever waits, by the library's function for that, and frees the object.
func (h *handle[P]) close(end func(pointer P, err why) status) error {
	err := h.do(end)
	h.lock.Lock()
	defer h.lock.Unlock()
	var none P
	if h.pointer != none {
		h.cleanup.Stop()
		h.free(h.pointer)
		h.pointer = none
	}
	// Of two goroutines that close at once, either may have the library's error.
	if err == closed {
		return nil
	}
	return err
}
