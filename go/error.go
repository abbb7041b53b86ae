package dtt

// #include <dtt.h>
import "C"

// Error says why a call failed. Its message names the argument, the limit and the value, and has no secrets. [errors.Is] compares it
// with a [Status], such as [ErrClosed].
type Error struct {
	Status  Status
	Message string
	// IsWritten says that [Topic.Set] or [Topic.Delete] has written although it has timed out. Only the confirmation of its stores is
	// missing then.
	IsWritten bool
	// IsLogLocked says that a join has failed because another process has the topic's log open, or [NewNode] because another node
	// runs on the folder of [WithDir]. [WithLogLockWait] lets both wait for that.
	IsLogLocked bool
	// Refusal is the reason of [ErrRefused], as a fixed name such as "removed" or "invitation_expired". Later versions may have more
	// names. It is empty for every other error.
	Refusal string
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the status.
func (e *Error) Unwrap() error { return e.Status }

// Status is a kind of error. Later versions may have more.
type Status int32

// Error returns the name of the status.
func (s Status) Error() string { return C.GoString(C.dtt_status_name(C.int32_t(s))) }

var closed = &Error{Status: ErrClosed, Message: "it is closed"}

// empty says that there is nothing yet.
const empty Status = C.DTT_EMPTY

// What every call of the library returns, and where it writes the reason.
type (
	status = C.dtt_status_t
	why    = **C.dtt_error_t
)

// try makes a call of the library.
func try(call func(err why) status) error {
	var reason *C.dtt_error_t
	result := call(&reason)
	if result == C.DTT_OK {
		return nil
	}
	defer C.dtt_error_free(reason)
	return &Error{
		Status:      Status(result),
		Message:     C.GoString(C.dtt_error_message(reason)),
		IsWritten:   bool(C.dtt_error_is_written(reason)),
		IsLogLocked: bool(C.dtt_error_is_log_locked(reason)),
		Refusal:     C.GoString(C.dtt_error_refusal(reason)),
	}
}
