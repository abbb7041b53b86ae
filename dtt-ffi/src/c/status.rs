//! The fixed numbers that calls return.

use std::ffi::{CStr, c_char};

use dtt_core::ErrorKind;

/// The result of a call. The numbers never change their meaning. Later versions may have more, so treat an unknown
/// number as a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum dtt_status_t {
    /// It worked.
    DTT_OK = 0,
    /// An argument or option is outside its limits. The message names it, the limit and the value.
    DTT_INVALID_ARGUMENT = 1,
    /// A payload is larger than one message can carry.
    DTT_TOO_LARGE = 2,
    /// The node, the topic or the event queue is closed.
    DTT_CLOSED = 3,
    /// The call has reached its time limit.
    DTT_TIMEOUT = 4,
    /// A socket could not be opened, or the node's endpoint could not start.
    DTT_BIND = 5,
    /// The DHT could not be reached, or nobody stored the record.
    DTT_DHT = 6,
    /// The gossip layer refused the call, or has ended.
    DTT_GOSSIP = 7,
    /// A record is malformed, of another topic, too old, or has a bad signature or seal.
    DTT_RECORD = 8,
    /// A defect of this library. Please report it.
    DTT_INTERNAL = 9,
    /// The program of the member that was asked refuses the request, or has failed. The message says why.
    DTT_REFUSED = 10,
    /// The node that was asked is no member of the topic anymore, or cannot be reached.
    DTT_NOT_A_MEMBER = 11,
    /// The program of the member that was asked takes no requests, or is closing the topic.
    DTT_UNSUPPORTED = 12,
    /// The member that was asked answers too many requests already.
    DTT_MEMBER_BUSY = 13,
    /// The connection to the member that was asked ended before the answer had come. Its program may have got the request.
    /// From dtt_node_sync: a message or a value of this node may be lost.
    DTT_LOST = 14,
    /// The library panicked. The message is the panic's text. Nothing else is affected. Please report it.
    DTT_PANIC = 100,
    /// This process was forked from one in which the library had started threads, as for a node or a testnet. The child has none of them:
    /// fork before that, or use exec.
    DTT_FORKED = 101,
    /// There is nothing now. This is not an error: dtt_events_try_recv returns it if no event waits.
    DTT_EMPTY = 102,
    /// A pointer is NULL and must not be.
    DTT_NULL = 103,
    /// A length is wrong, or larger than the memory.
    DTT_BAD_LENGTH = 104,
    /// A text is not UTF-8.
    DTT_BAD_UTF8 = 105,
    /// A pointer is not a handle of the right type. Never use a handle after you have freed it: the library cannot
    /// always notice that.
    DTT_BAD_HANDLE = 106,
    /// A number is none of the option's choices.
    DTT_UNKNOWN_OPTION = 107,
    /// The event queue has a callback, so it cannot be read or take another callback. Or the thread has entered a dtt_call_t that is
    /// pending with another call.
    DTT_BUSY = 108,
    /// The disk has refused a read or a write, or the system has no more descriptors, threads, or memory for them. Calls that wait
    /// also return this in `atexit` and in destructors of global objects.
    DTT_SYSTEM = 109,
}

use dtt_status_t::*;

/// Every status with its name.
const NAMES: [(dtt_status_t, &CStr); 25] = [
    (DTT_OK, c"OK"),
    (DTT_INVALID_ARGUMENT, c"INVALID_ARGUMENT"),
    (DTT_TOO_LARGE, c"TOO_LARGE"),
    (DTT_CLOSED, c"CLOSED"),
    (DTT_TIMEOUT, c"TIMEOUT"),
    (DTT_BIND, c"BIND"),
    (DTT_DHT, c"DHT"),
    (DTT_GOSSIP, c"GOSSIP"),
    (DTT_RECORD, c"RECORD"),
    (DTT_INTERNAL, c"INTERNAL"),
    (DTT_REFUSED, c"REFUSED"),
    (DTT_NOT_A_MEMBER, c"NOT_A_MEMBER"),
    (DTT_UNSUPPORTED, c"UNSUPPORTED"),
    (DTT_MEMBER_BUSY, c"MEMBER_BUSY"),
    (DTT_LOST, c"LOST"),
    (DTT_PANIC, c"PANIC"),
    (DTT_FORKED, c"FORKED"),
    (DTT_EMPTY, c"EMPTY"),
    (DTT_NULL, c"NULL"),
    (DTT_BAD_LENGTH, c"BAD_LENGTH"),
    (DTT_BAD_UTF8, c"BAD_UTF8"),
    (DTT_BAD_HANDLE, c"BAD_HANDLE"),
    (DTT_UNKNOWN_OPTION, c"UNKNOWN_OPTION"),
    (DTT_BUSY, c"BUSY"),
    (DTT_SYSTEM, c"SYSTEM"),
];

impl From<ErrorKind> for dtt_status_t {
    fn from(kind: ErrorKind) -> Self {
        let same = |(status, _): &&(dtt_status_t, &CStr)| *status as i64 == i64::from(kind.code());
        NAMES.iter().find(same).map_or(DTT_INTERNAL, |(status, _)| *status)
    }
}

/// The name of a status, "CLOSED" for example. "UNKNOWN" if the number is not a status. The text is static. Any thread.
#[unsafe(no_mangle)]
pub extern "C" fn dtt_status_name(status: i32) -> *const c_char {
    NAMES.iter().find(|(known, _)| *known as i32 == status).map_or(c"UNKNOWN", |(_, name)| name).as_ptr()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_the_engine_has_its_number_and_name() {
        for kind in ErrorKind::ALL {
            let status = dtt_status_t::from(kind);
            assert_eq!(status as i32, i32::from(kind.code()));
            let (_, name) = NAMES.iter().find(|(known, _)| *known == status).unwrap();
            // Here, BUSY is another status, which came first.
            let expected = if kind == ErrorKind::Busy { "MEMBER_BUSY" } else { kind.name() };
            assert_eq!(name.to_str().unwrap(), expected);
        }
    }
}
