package dtt

/*
#include <dtt.h>

void dttLog(void *userdata, int32_t level, char *target, char *message);
void dttLogEnd(void *userdata);

static inline dtt_status_t set_log(int32_t level, uintptr_t logger, dtt_error_t **error) {
    return dtt_log_set_callback(level, (dtt_log_callback_t)dttLog, (void *)logger, dttLogEnd, error);
}
*/
import "C"

import (
	"context"
	"log/slog"
	"runtime/cgo"
	"sync/atomic"
	"unsafe"
)

// LevelTrace is the level of the library's most frequent lines.
const LevelTrace = slog.LevelDebug - 4

// The library's levels, from off on.
var levels = [...]slog.Level{0, slog.LevelError, slog.LevelWarn, slog.LevelInfo, slog.LevelDebug, LevelTrace}

// Whether the library's warnings reach a logger.
var takesWarnings atomic.Bool

// SetLogger passes the library's log to a logger, with the levels that it has enabled now. It counts for the whole process and replaces
// the present one. Nil ends the log. No line has secrets in it. The logger's handler must not use nodes or topics.
func SetLogger(logger *slog.Logger) error {
	if logger == nil {
		takesWarnings.Store(false)
		return try(func(err why) status {
			return C.dtt_log_set_callback(C.DTT_LOG_OFF, nil, nil, nil, err)
		})
	}
	level := len(levels) - 1
	for level > 0 && !logger.Enabled(context.Background(), levels[level]) {
		level--
	}
	handle := cgo.NewHandle(logger)
	err := try(func(err why) status { return C.set_log(C.int32_t(level), C.uintptr_t(handle), err) })
	if err != nil {
		handle.Delete()
		return err
	}
	takesWarnings.Store(level >= C.DTT_LOG_WARN)
	return nil
}

//export dttLog
func dttLog(userdata unsafe.Pointer, level C.int32_t, target, message *C.char) {
	logger := cgo.Handle(userdata).Value().(*slog.Logger)
	logger.Log(context.Background(), levels[level], C.GoString(message), "target", C.GoString(target))
}

//export dttLogEnd
func dttLogEnd(userdata unsafe.Pointer) { cgo.Handle(userdata).Delete() }
