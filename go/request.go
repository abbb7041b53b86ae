package dtt

/*
#include <dtt.h>

void dttOnRequest(void *userdata, dtt_request_t *request);
void dttOnRequestEnd(void *userdata);

// Go's handles are numbers, and its checks take a pointer for a pointer.
static inline dtt_status_t on_request(dtt_topic_t *topic, uintptr_t handler, dtt_error_t **error) {
    return dtt_topic_on_request(topic, dttOnRequest, (void *)handler, dttOnRequestEnd, error);
}

static inline dtt_status_t set_on_request(dtt_join_options_t *options, uintptr_t handler, dtt_error_t **error) {
    return dtt_join_options_set_on_request(options, dttOnRequest, (void *)handler, dttOnRequestEnd, error);
}
*/
import "C"

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/cgo"
	"runtime/debug"
	"strings"
	"time"
	"unsafe"
)

// Request sends a request to one member, and waits for its response. Nobody else can read either.
//
// The member answers with a handler ([Topic.OnRequest]), and need not be a neighbor. If any member with a handler will
// do, use [Topic.RequestAny].
//
// A request is sent at most once. After [ErrLost], [ErrClosed] or the end of the context, the handler may have acted.
// After [ErrNotAMember], [ErrUnsupported] or [ErrMemberBusy], it has not.
//
// Errors:
//   - [ErrRefused]: the handler has refused or failed, or the request or response exceeds the member's limit.
//   - [ErrNotAMember]: the member has left, or cannot be reached.
//   - [ErrUnsupported]: the member has no handler, or is closing the topic.
//   - [ErrMemberBusy]: the handler has declined, or too many requests are open.
//   - [ErrLost]: the connection or the member's topic closed before the response.
//   - [ErrTooLarge]: the request, or the response of a member with a higher limit, exceeds [Topic.MaxMessageSize].
//   - [ErrInvalidArgument]: the id is invalid, or is this node's own.
//   - [ErrClosed]: the topic is closed, or closes meanwhile.
func (t *Topic) Request(ctx context.Context, member NodeID, request []byte) ([]byte, error) {
	var answer *C.dtt_answer_t
	err := t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status {
		return C.dtt_topic_request(t, data(member[:]), C.size_t(len(member)), data(request), C.size_t(len(request)), C.DTT_FOREVER, &answer, err)
	})
	if err != nil {
		return nil, err
	}
	return takeResponse(answer).Content, nil
}

// MemberResponse is the result of [Topic.RequestAny].
type MemberResponse struct {
	// Member is the one that answered, as its connection proves.
	Member NodeID
	// Content is what its handler returned.
	Content []byte
}

// RequestAny is like [Topic.Request], to any other member that has a handler. Calls are spread over the members, and at most one handler
// acts on each: a call moves on only from a member that is busy (see [ErrHandlerBusy]), has no handler or cannot be reached. It waits for
// a member that accepts the request until the context ends.
//
// If the deadline passes during that wait, no handler has acted. The error then matches [ErrMemberBusy], [ErrNotAMember] or
// [ErrUnsupported] as well as [context.DeadlineExceeded]. After the context's error alone, a handler may have acted.
func (t *Topic) RequestAny(ctx context.Context, request []byte) (MemberResponse, error) {
	return t.RequestAnyWith(ctx, request)
}

// RequestOption is an option of [Topic.RequestAnyWith].
type RequestOption func(*requesting)

type requesting struct {
	nick *C.char
	wait C.uint64_t
}

// WithMemberNick asks only members with this nick. Any member can take any nick.
func WithMemberNick(nick string) RequestOption {
	return func(r *requesting) { r.nick = text(nick) }
}

// WithWait limits the search for a member. After it, no handler has acted, and the error is [ErrMemberBusy], [ErrNotAMember] or
// [ErrUnsupported]. With 0, each member is asked at most once.
func WithWait(wait time.Duration) RequestOption {
	return func(r *requesting) { r.wait = milliseconds(wait) }
}

// RequestAnyWith is [Topic.RequestAny] with options.
func (t *Topic) RequestAnyWith(ctx context.Context, request []byte, options ...RequestOption) (MemberResponse, error) {
	chosen := requesting{wait: C.DTT_WAIT_WITHIN_TIMEOUT}
	for _, option := range options {
		option(&chosen)
	}
	var answer *C.dtt_answer_t
	ask := func(t *C.dtt_topic_t, limit C.uint64_t, err why) status {
		return C.dtt_topic_request_any_with(t, data(request), C.size_t(len(request)), limit, chosen.nick, chosen.wait, &answer, err)
	}

	var err error
	if chosen.searchesUntilDeadline(ctx) {
		// Only the library knows whether a member has the request at the deadline.
		chosen.wait = C.DTT_WAIT_WITHIN_TIMEOUT
		err = withDeadlineError(t.handle.waitWithLimit(ctx, ask))
	} else {
		err = t.handle.wait(ctx, func(t *C.dtt_topic_t, err why) status { return ask(t, C.DTT_FOREVER, err) })
	}
	if err != nil {
		return MemberResponse{}, err
	}
	return takeResponse(answer), nil
}

// searchesUntilDeadline tells whether the context's deadline is what limits the search for a member.
func (r requesting) searchesUntilDeadline(ctx context.Context) bool {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline || ctx.Err() != nil {
		return false
	}
	return r.wait == C.DTT_WAIT_WITHIN_TIMEOUT || r.wait >= milliseconds(time.Until(deadline))
}

// withDeadlineError makes the errors with which such a search ends at the deadline match the context's.
func withDeadlineError(err error) error {
	switch {
	case errors.Is(err, ErrTimeout):
		return context.DeadlineExceeded
	case errors.Is(err, ErrMemberBusy), errors.Is(err, ErrNotAMember), errors.Is(err, ErrUnsupported):
		return fmt.Errorf("%w: %w", context.DeadlineExceeded, err)
	}
	return err
}

// takeResponse copies an answer and frees it.
func takeResponse(answer *C.dtt_answer_t) MemberResponse {
	defer C.dtt_answer_free(answer)
	var length C.size_t
	content := C.dtt_answer_data(answer, &length)
	return MemberResponse{Member: nodeID(C.dtt_answer_member(answer)), Content: copied(content, length)}
}

// ErrHandlerBusy is what a [Handler] returns to give its caller [ErrMemberBusy]. That promises that it has not acted, so
// [Topic.RequestAny] tries another member.
var ErrHandlerBusy = errors.New("the handler is busy")

// Refuse makes the error that a [Handler] returns to give its caller [ErrRefused] with this text. The handler may wrap the error, and the
// caller still gets only this text.
func Refuse(text string) error {
	return &refusal{text}
}

type refusal struct{ text string }

func (r *refusal) Error() string { return r.text }

// errHandlerFailed is all that a member learns of a failure, whose text may hold a password or a path.
var errHandlerFailed = Refuse("the handler has failed")

// Handler answers a member's request. The context ends when the topic is closed or has another handler.
//
// To refuse with a text, the handler returns the result of [Refuse]. Any other error, or a panic, gives the member [ErrRefused] too, but
// goes only to [slog.Default].
type Handler func(ctx context.Context, member NodeID, request []byte) ([]byte, error)

// OnRequest makes a function answer the requests of other members of a version 2 topic, from now on. Each call has a goroutine of its
// own. Another function replaces it, for all handles of the topic. This does not keep the topic open, unless
// the function itself uses the topic.
func (t *Topic) OnRequest(handler Handler) error {
	return t.onRequest(handler, false)
}

// OnCancelableRequest is like [Topic.OnRequest], and the handler's context also ends when nobody waits for the answer anymore: the
// member has timed out, canceled or gone. As in net/http, it ends when the handler returns, too.
func (t *Topic) OnCancelableRequest(handler Handler) error {
	return t.onRequest(handler, true)
}

func (t *Topic) onRequest(handler Handler, isCancelable bool) error {
	return register(handler, isCancelable, func(handle C.uintptr_t) error {
		return t.do(func(t *C.dtt_topic_t, err why) status { return C.on_request(t, handle, err) })
	})
}

// WithHandler joins with a handler of requests: see [Topic.OnRequest].
func WithHandler(handler Handler) JoinOption { return withHandler(handler, false) }

// WithCancelableHandler joins with a handler of requests: see [Topic.OnCancelableRequest].
func WithCancelableHandler(handler Handler) JoinOption { return withHandler(handler, true) }

func withHandler(handler Handler, isCancelable bool) JoinOption {
	return joinOption(func(joining *joining) error {
		return register(handler, isCancelable, func(handle C.uintptr_t) error {
			return try(func(err why) status { return C.set_on_request(joining.options, handle, err) })
		})
	})
}

// register gives a handler to the library, which releases it by dttOnRequestEnd.
func register(handler Handler, isCancelable bool, give func(handle C.uintptr_t) error) error {
	if handler == nil {
		return &Error{Status: ErrNull, Message: "handler: it is nil"}
	}
	ctx, cancel := context.WithCancel(context.Background())
	answering := cgo.NewHandle(&answering{handler, isCancelable, ctx, cancel})
	err := give(C.uintptr_t(answering))
	if err != nil {
		answering.Delete()
		cancel()
	}
	return err
}

type answering struct {
	handler      Handler
	isCancelable bool
	ctx          context.Context
	cancel       context.CancelFunc
}

//export dttOnRequest
func dttOnRequest(userdata unsafe.Pointer, request *C.dtt_request_t) {
	// The library's thread is free again at once.
	go cgo.Handle(userdata).Value().(*answering).answer(request)
}

//export dttOnRequestEnd
func dttOnRequestEnd(userdata unsafe.Pointer) {
	cgo.Handle(userdata).Value().(*answering).cancel()
	cgo.Handle(userdata).Delete()
}

func (a *answering) answer(request *C.dtt_request_t) {
	// Without an answer, this refuses it.
	defer C.dtt_request_free(request)
	answer, err := a.call(request)
	var refused *refusal
	switch {
	case err == nil:
		err = try(func(err why) status {
			return C.dtt_request_answer(request, data(answer), C.size_t(len(answer)), err)
		})
		if err != nil {
			// The member learns why an answer is too large.
			refuse(request, err)
		}
	case errors.Is(err, ErrHandlerBusy):
		C.dtt_request_refuse_as_busy(request, nil)
	case errors.As(err, &refused):
		refuse(request, refused)
	default:
		isAbandoned := errors.Is(err, context.Canceled) && !bool(C.dtt_request_is_open(request))
		if !isAbandoned {
			slog.Error("dtt: a request handler failed", "member", nodeID(C.dtt_request_author(request)).Short(), "error", err)
		}
		refuse(request, errHandlerFailed)
	}
}

// refuse sends the error's text. The member may have given up. Then nobody needs it.
func refuse(request *C.dtt_request_t, reason error) {
	C.dtt_request_refuse(request, text(strings.ToValidUTF8(reason.Error(), "\uFFFD")), nil)
}

// call runs the handler. The program cannot recover a panic of this goroutine, so this does.
func (a *answering) call(request *C.dtt_request_t) (answer []byte, err error) {
	member := nodeID(C.dtt_request_author(request))
	defer func() {
		if value := recover(); value != nil {
			slog.Error("dtt: a request handler panicked", "member", member.Short(), "panic", value, "stack", string(debug.Stack()))
			answer, err = nil, errHandlerFailed
		}
	}()
	ctx := a.ctx
	if a.isCancelable {
		var stop func()
		ctx, stop = whileOpen(ctx, request)
		defer stop()
	}
	var length C.size_t
	content := C.dtt_request_data(request, &length)
	return a.handler(ctx, member, copied(content, length))
}

// How often a cancelable request is checked.
const openInterval = 100 * time.Millisecond

// whileOpen returns a context that ends when the member no longer waits. Once stop has returned, the request may be freed.
func whileOpen(parent context.Context, request *C.dtt_request_t) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		defer cancel()
		ticker := time.NewTicker(openInterval)
		defer ticker.Stop()
		for ctx.Err() == nil && C.dtt_request_is_open(request) {
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	}()
	return ctx, func() {
		cancel()
		<-stopped
	}
}
