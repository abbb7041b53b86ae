package dtt

// #include <dtt.h>
import "C"

import (
	"strings"
	"time"
	"unsafe"
)

// data is the address of bytes for the length of a call.
func data(bytes []byte) *C.uint8_t { return (*C.uint8_t)(unsafe.SliceData(bytes)) }

// bytesOf is the address of a text's bytes for the length of a call.
func bytesOf(text string) *C.uint8_t { return (*C.uint8_t)(unsafe.StringData(text)) }

// text is a text for the length of a call. A zero byte would end it early, so it becomes a byte that the library refuses.
func text(text string) *C.char {
	return (*C.char)(unsafe.Pointer(unsafe.StringData(strings.ReplaceAll(text, "\x00", "\xff") + "\x00")))
}

// take is a text of the library's, which it frees.
func take(text *C.char) string {
	defer C.dtt_string_free(text)
	return C.GoString(text)
}

// copied is a copy of bytes of the library's.
func copied(bytes *C.uint8_t, length C.size_t) []byte {
	return append([]byte{}, unsafe.Slice((*byte)(bytes), length)...)
}

// joinIDs is the ids one after another.
func joinIDs(ids []NodeID) []byte {
	var joined []byte
	for _, id := range ids {
		joined = append(joined, id[:]...)
	}
	return joined
}

// milliseconds is a time for the library. A negative one becomes 0.
func milliseconds(span time.Duration) C.uint64_t { return C.uint64_t(max(span.Milliseconds(), 0)) }
