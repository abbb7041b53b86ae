/*
 * libdtt: programs find each other by a topic's name and a shared secret, and talk. No broker, no address list.
 *
 * This header is the manual. docs/languages/c.md explains the ideas and has complete programs.
 *
 * Constants and types come first. The functions begin at dtt_node_spawn, in this order:
 *
 * - a first program: nodes, topics, events and errors
 * - options and tickets
 * - confirmations, logs and retained values
 * - files
 * - presence and requests
 * - managed topics
 * - changing a secret
 * - utilities: calls that do not block, ids and keys, logging, the testnet and the version
 *
 * For every function:
 *
 * - It may be called from any thread, at any time, by several threads at once, unless it says otherwise. Only a free must
 *   not overlap with another call that uses the same handle.
 * - It returns a status: DTT_OK, or why it failed. Its description names the statuses. Every function may also return DTT_PANIC
 *   (a defect of the library, which never ends the process), DTT_FORKED (see there), and DTT_SYSTEM if memory or threads run out.
 *   A `dtt_error_t **` that is not NULL gets the message.
 * - Results go to `out` pointers, which are written only when the call works.
 * - After a call, the library no longer needs the bytes and texts of its arguments. The description of a result says who frees it.
 * - Handles are made by functions that end in _new, _spawn, _join, _subscribe or _clone, and freed by the _free of their
 *   type, in any order. _free takes NULL and never waits. _close may be called twice. It waits for peers at most
 *   `close_timeout`, and for the disk as long as a log needs.
 * - Texts are UTF-8 and end with a zero. Names, secrets and payloads are bytes with a length. Times are milliseconds.
 */


#ifndef DTT_H
#define DTT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#define DTT_STRINGIFY_(x) #x
#define DTT_STRINGIFY(x) DTT_STRINGIFY_(x)
/* The version of this header as a text, "0.1.0" for example. */
#define DTT_VERSION                                                                                                    \
    DTT_STRINGIFY(DTT_VERSION_MAJOR) "." DTT_STRINGIFY(DTT_VERSION_MINOR) "." DTT_STRINGIFY(DTT_VERSION_PATCH)
/* The version of this header as a number that can be compared: dtt_version_number. */
#define DTT_VERSION_NUMBER ((DTT_VERSION_MAJOR << 16) | (DTT_VERSION_MINOR << 8) | DTT_VERSION_PATCH)

/* A time-out that never comes. */
#define DTT_FOREVER UINT64_MAX
/* A time in the statistics that has not come yet. */
#define DTT_NEVER UINT64_MAX
/* The number of missing events, if nobody has counted them: dtt_event_missed. */
#define DTT_MISSED_UNKNOWN UINT64_MAX
/* The cursor of the last page of a log: dtt_topic_stored_before. */
#define DTT_LAST_PAGE UINT64_MAX
/* The search for a member has no limit of its own: dtt_topic_request_any_with. */
#define DTT_WAIT_WITHIN_TIMEOUT (UINT64_MAX - 1)

// dtt_node_path: the node has no connection to the peer.
#define DTT_PATH_NONE 0

// dtt_node_path: the packets go to the peer directly.
#define DTT_PATH_DIRECT 1

// dtt_node_path: the packets go through a relay or another member.
#define DTT_PATH_RELAYED 2

// As `stores` of dtt_topic_set and dtt_topic_delete: the call waits for no other member to have the write.
#define DTT_NO_STORES -1

// The bytes of a topic id and of a node's id.
#define DTT_ID_LEN 32

// The bytes of a secret key.
#define DTT_KEY_LEN 32

// The bytes of a DHT target.
#define DTT_TARGET_LEN 20

// The version of this header.
#define DTT_VERSION_MAJOR 0

// The version of this header.
#define DTT_VERSION_MINOR 2

// The version of this header.
#define DTT_VERSION_PATCH 0

// The version of the ABI, which is also in the library's soname. As long as it stays the same, functions, numbers and
// options are only added.
#define DTT_ABI_VERSION 0

// How many places this header knows for dtt_topic_stats.
#define DTT_TOPIC_STATS 51

// How many places this header knows for dtt_node_stats and dtt_topic_dht_health.
#define DTT_NODE_STATS 13

// The result of a call. The numbers never change their meaning. Later versions may have more, so treat an unknown
// number as a failure.
enum dtt_status_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // It worked.
    DTT_OK = 0,
    // An argument or option is outside its limits. The message names it, the limit and the value.
    DTT_INVALID_ARGUMENT = 1,
    // A payload is larger than one message can carry.
    DTT_TOO_LARGE = 2,
    // The node, the topic or the event queue is closed.
    DTT_CLOSED = 3,
    // The call has reached its time limit.
    DTT_TIMEOUT = 4,
    // A socket could not be opened, or the node's endpoint could not start.
    DTT_BIND = 5,
    // The DHT could not be reached, or nobody stored the record.
    DTT_DHT = 6,
    // The gossip layer refused the call, or has ended.
    DTT_GOSSIP = 7,
    // A record is malformed, of another topic, too old, or has a bad signature or seal.
    DTT_RECORD = 8,
    // A defect of this library. Please report it.
    DTT_INTERNAL = 9,
    // The program of the member that was asked refuses the request, or has failed. The message says why.
    DTT_REFUSED = 10,
    // The node that was asked is no member of the topic anymore, or cannot be reached.
    DTT_NOT_A_MEMBER = 11,
    // The program of the member that was asked takes no requests, or is closing the topic.
    DTT_UNSUPPORTED = 12,
    // The member that was asked answers too many requests already.
    DTT_MEMBER_BUSY = 13,
    // The connection to the member that was asked ended before the answer had come. Its program may have got the request.
    // From dtt_node_sync: a message or a value of this node may be lost.
    DTT_LOST = 14,
    // The library panicked. The message is the panic's text. Nothing else is affected. Please report it.
    DTT_PANIC = 100,
    // This process was forked from one in which the library had started threads, as for a node or a testnet. The child has none of them:
    // fork before that, or use exec.
    DTT_FORKED = 101,
    // There is nothing now. This is not an error: dtt_events_try_recv returns it if no event waits.
    DTT_EMPTY = 102,
    // A pointer is NULL and must not be.
    DTT_NULL = 103,
    // A length is wrong, or larger than the memory.
    DTT_BAD_LENGTH = 104,
    // A text is not UTF-8.
    DTT_BAD_UTF8 = 105,
    // A pointer is not a handle of the right type. Never use a handle after you have freed it: the library cannot
    // always notice that.
    DTT_BAD_HANDLE = 106,
    // A number is none of the option's choices.
    DTT_UNKNOWN_OPTION = 107,
    // The event queue has a callback, so it cannot be read or take another callback. Or the thread has entered a dtt_call_t that is
    // pending with another call.
    DTT_BUSY = 108,
    // The disk has refused a read or a write, or the system has no more descriptors, threads, or memory for them. Calls that wait
    // also return this in `atexit` and in destructors of global objects.
    DTT_SYSTEM = 109,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_status_t dtt_status_t;
#else
typedef int32_t dtt_status_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The state of a topic.
enum dtt_state_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // It is closed. This is also the answer if the argument is not a topic, or not an event with a state.
    DTT_STATE_CLOSED = 0,
    // It looks for a first neighbor.
    DTT_STATE_LOOKING_UP = 1,
    // It has a neighbor.
    DTT_STATE_JOINED = 2,
    // Its last neighbor has gone, and it looks for another one.
    DTT_STATE_ALONE = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_state_t dtt_state_t;
#else
typedef int32_t dtt_state_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The kinds of events. Later versions may have more: ignore kinds that you do not know.
enum dtt_event_kind_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // There is no event: the pointer is NULL or points to something else.
    DTT_EVENT_NONE = 0,
    // A message came: dtt_event_data, dtt_event_author, dtt_event_session, dtt_event_number, dtt_event_sent_at_ms,
    // dtt_event_is_signed, dtt_event_is_replayed, dtt_event_is_late, dtt_event_peer.
    DTT_EVENT_RECEIVED = 1,
    // A node became a direct neighbor: dtt_event_peer.
    DTT_EVENT_NEIGHBOR_UP = 2,
    // A direct neighbor went: dtt_event_peer.
    DTT_EVENT_NEIGHBOR_DOWN = 3,
    // Events are missing here. Either the reader was too slow and its queue was full, or no member can name the messages
    // that this node may have missed.
    // dtt_event_missed says how many.
    DTT_EVENT_LAGGED = 4,
    // The topic looks for neighbors, has joined, or is alone again: dtt_event_state.
    DTT_EVENT_STATE_CHANGED = 5,
    // An event that this version of the library does not know.
    DTT_EVENT_OTHER = 6,
    // Another process uses this node's key. Other nodes think that the two are one node, so each misses messages and
    // neighbors. Each node needs a key of its own. If the two find each other, this comes once on each topic of both.
    DTT_EVENT_KEY_IN_USE = 7,
    // Messages of an author are missing here: this node lacked them, and no other member had them. dtt_event_author
    // has their author, dtt_event_session its session, dtt_event_number the number of the first one, and dtt_event_missed
    // says how many. Only version 2 topics have this event.
    DTT_EVENT_MISSED = 8,
    // The history that the options `delivery.history` and `delivery.history_age` ask for has come. This event comes once,
    // also if there was no message. It does not come while the topic has no neighbor, nor if neither option is set. A queue
    // that is made later begins with it.
    DTT_EVENT_HISTORY_END = 9,
    // Another member has come, neighbor or not: dtt_event_member, dtt_event_peer. This event and the two after it come once
    // dtt_topic_members was called.
    DTT_EVENT_MEMBER_JOINED = 10,
    // A member has another name or status: dtt_event_member has the new ones.
    DTT_EVENT_MEMBER_CHANGED = 11,
    // A member has left, or cannot be reached by anyone: dtt_event_member has what it said last.
    DTT_EVENT_MEMBER_LEFT = 12,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_event_kind_t dtt_event_kind_t;
#else
typedef int32_t dtt_event_kind_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The places of a topic's statistics, for dtt_topic_stats. Times are milliseconds from joining, DTT_NEVER if it
// has not happened. Places never change; new ones come at the end.
enum dtt_topic_stat_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // DHT lookups started.
    DTT_STAT_LOOKUPS = 0,
    // DHT lookups that got no response.
    DTT_STAT_LOOKUPS_UNANSWERED = 1,
    // Records of other nodes that were decrypted and verified. Each distinct value counts once.
    DTT_STAT_RECORDS_ACCEPTED = 2,
    // DHT values rejected for an invalid size or length field.
    DTT_STAT_REFUSED_MALFORMED = 3,
    // DHT values that failed to decrypt: another secret or rotation, or garbage.
    DTT_STAT_REFUSED_SEALED = 4,
    // Records rejected because they are signed for another topic.
    DTT_STAT_REFUSED_TOPIC = 5,
    // Records rejected because they are signed for another minute.
    DTT_STAT_REFUSED_MINUTE = 6,
    // Records rejected for an invalid key or signature.
    DTT_STAT_REFUSED_SIGNATURE = 7,
    // Malformed address extensions. Their records were still accepted.
    DTT_STAT_HINTS_MALFORMED = 8,
    // Records stored in the DHT.
    DTT_STAT_STORES = 9,
    // Failed attempts to store a record in the DHT.
    DTT_STAT_STORES_FAILED = 10,
    // Peers dialed because the topic had no neighbor. They come from DHT records, including this node's earlier
    // ones.
    DTT_STAT_DIALS_BOOTSTRAP = 11,
    // Peers dialed because the topic had few neighbors, or because a record's nodes had no known link to this swarm.
    DTT_STAT_DIALS_BUBBLE = 12,
    // Peers dialed because message hashes suggested a partition.
    DTT_STAT_DIALS_OVERLAP = 13,
    // How often the topic went from no neighbor to one.
    DTT_STAT_JOINED = 14,
    // How often the topic lost its last neighbor.
    DTT_STAT_ALONE = 15,
    // Messages received.
    DTT_STAT_RECEIVED = 16,
    // Messages handed to the gossip layer.
    DTT_STAT_SENT = 17,
    // Current neighbors.
    DTT_STAT_NEIGHBORS = 18,
    // Current event queues.
    DTT_STAT_SUBSCRIBERS = 19,
    // Events in the fullest subscriber queue.
    DTT_STAT_QUEUE_DEPTH = 20,
    // Events dropped from the queues of slow subscribers. Events that the gossip layer lost are not included.
    DTT_STAT_LAGGED = 21,
    // Time from joining to the first record stored in the DHT.
    DTT_STAT_FIRST_STORE_MS = 22,
    // Time from joining to the first record of another node.
    DTT_STAT_FIRST_RECORD_MS = 23,
    // Time from joining to the first dial.
    DTT_STAT_FIRST_DIAL_MS = 24,
    // Time from joining to the first neighbor.
    DTT_STAT_FIRST_NEIGHBOR_MS = 25,
    // How often the gossip layer lost an unknown number of events, for all subscribers.
    DTT_STAT_GOSSIP_LAGGED = 26,
    // Messages rejected for a malformed envelope or unknown flags.
    DTT_STAT_MESSAGES_REFUSED_MALFORMED = 27,
    // Unsigned messages rejected because unsigned_messages is off.
    DTT_STAT_MESSAGES_REFUSED_UNSIGNED = 28,
    // Messages rejected for an invalid author or signature.
    DTT_STAT_MESSAGES_REFUSED_SIGNATURE = 29,
    // Messages rejected because their scope (neighbors or all members) does not match how they arrived.
    DTT_STAT_MESSAGES_REFUSED_SCOPE = 30,
    // Messages rejected as duplicates, or as too old for duplicate detection.
    DTT_STAT_MESSAGES_REFUSED_REPEATED = 31,
    // Messages that gossip missed and that were recovered from other members.
    DTT_STAT_REPAIRED = 32,
    // Messages replayed from before this node joined: see delivery.history and delivery.history_age.
    DTT_STAT_REPLAYED = 33,
    // Messages that could not be recovered from any member. One that still comes no longer counts.
    DTT_STAT_MISSED = 34,
    // Messages currently waiting for an earlier message, a payload or the history.
    DTT_STAT_HELD_BACK = 35,
    // Bytes in the retransmission cache: see delivery.log_size.
    DTT_STAT_LOG_BYTES = 36,
    // Payloads that did not fit into a gossip message and were fetched from other members.
    DTT_STAT_PAYLOADS_FETCHED = 37,
    // How often this node served a large payload, or part of one.
    DTT_STAT_PAYLOADS_SERVED = 38,
    // Bytes received so far of the payloads being fetched.
    DTT_STAT_PAYLOAD_BYTES_COME = 39,
    // Total bytes of the payloads being fetched.
    DTT_STAT_PAYLOAD_BYTES_EXPECTED = 40,
    // Equivocations: messages rejected because their author signed another with the same sequence number. Members
    // may have kept different ones.
    DTT_STAT_CONTRADICTIONS = 41,
    // Bytes in the log on disk, as the option log.size counts them.
    DTT_STAT_STORED_BYTES = 42,
    // How long the oldest message has been in the log on disk.
    DTT_STAT_STORED_OLDEST_MS = 43,
    // Corrupt entries and lost side files found in the log on disk.
    DTT_STAT_STORED_DAMAGED = 44,
    // 1 while the log on disk cannot be written, otherwise 0.
    DTT_STAT_STORE_FAILING = 45,
    // Keys in the table of retained values, including deleted ones.
    DTT_STAT_VALUE_KEYS = 46,
    // Bytes in the table of retained values, as the option values.size counts them.
    DTT_STAT_VALUE_BYTES = 47,
    // Values of other members that were declined, since the table had reached twice values.size.
    DTT_STAT_VALUES_DECLINED = 48,
    // This node's messages that no keeper has confirmed. With a log, those that the log holds, of any run.
    DTT_STAT_UNCONFIRMED_MESSAGES = 49,
    // Bytes of the unconfirmed messages with their headers, estimated from each run's average message size.
    DTT_STAT_UNCONFIRMED_BYTES = 50,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_topic_stat_t dtt_topic_stat_t;
#else
typedef int32_t dtt_topic_stat_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The places of a node's statistics, for dtt_node_stats and dtt_topic_dht_health. The latter has those of the
// DHT alone. Times are milliseconds, DTT_NEVER if it has not happened. Places never change; new ones come at the
// end.
enum dtt_node_stat_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Nodes in the DHT client's routing table.
    DTT_STAT_DHT_ROUTING_TABLE = 0,
    // Lookups started, over all topics of the DHT client.
    DTT_STAT_DHT_LOOKUPS = 1,
    // Lookups that at least one DHT node answered.
    DTT_STAT_DHT_LOOKUPS_ANSWERED = 2,
    // Stores attempted, over all topics of the DHT client.
    DTT_STAT_DHT_STORES = 3,
    // Stores that at least one DHT node acknowledged.
    DTT_STAT_DHT_STORES_ACKNOWLEDGED = 4,
    // Time since the last successful lookup or store; absent if there was none.
    DTT_STAT_DHT_LAST_SUCCESS_MS = 5,
    // Topics currently joined.
    DTT_STAT_NODE_TOPICS = 6,
    // Nodes in the address book.
    DTT_STAT_NODE_KNOWN_ADDRESSES = 7,
    // Topics that found their first neighbor by a record in the DHT.
    DTT_STAT_FIRST_NEIGHBORS_DHT = 8,
    // Topics whose first neighbor was a cached peer, from this run or an earlier one: see state_dir.
    DTT_STAT_FIRST_NEIGHBORS_REMEMBERED = 9,
    // Topics whose first neighbor was named by the application or a ticket.
    DTT_STAT_FIRST_NEIGHBORS_GIVEN = 10,
    // Topics that found their first neighbor on the local network: see lan.
    DTT_STAT_FIRST_NEIGHBORS_LAN = 11,
    // Topics whose first neighbor initiated the join.
    DTT_STAT_FIRST_NEIGHBORS_CAME = 12,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_node_stat_t dtt_node_stat_t;
#else
typedef int32_t dtt_node_stat_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// What dtt_config_about can tell about an option.
enum dtt_about_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // What it does.
    DTT_ABOUT_DOC = 0,
    // The type of its value: "time", "number", "size", "true or false" and others.
    DTT_ABOUT_TYPE = 1,
    // Its default, as text.
    DTT_ABOUT_DEFAULT = 2,
    // Its limits, "1ms to 365d" for example. Empty if only the type limits it.
    DTT_ABOUT_LIMITS = 3,
    // The version that had it first.
    DTT_ABOUT_SINCE = 4,
    // "node" for an option that only a node has, "topic" for one that a topic can have, too.
    DTT_ABOUT_SCOPE = 5,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_about_t dtt_about_t;
#else
typedef int32_t dtt_about_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The levels of the log. Each includes those before it.
enum dtt_log_level_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Nothing.
    DTT_LOG_OFF = 0,
    // Something failed for good.
    DTT_LOG_ERROR = 1,
    // Something failed, and the library tries again.
    DTT_LOG_WARN = 2,
    // Rare events: a node starts or ends.
    DTT_LOG_INFO = 3,
    // Frequent events: records, lookups, dials.
    DTT_LOG_DEBUG = 4,
    // Everything.
    DTT_LOG_TRACE = 5,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_log_level_t dtt_log_level_t;
#else
typedef int32_t dtt_log_level_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// What a key may do on a managed topic.
enum dtt_role_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Receives, stores and forwards messages, and sends and answers requests.
    DTT_ROLE_READER = 0,
    // Also publishes.
    DTT_ROLE_WRITER = 1,
    // Also invites and removes.
    DTT_ROLE_ADMIN = 2,
    // Only in the list of dtt_topic_access.
    DTT_ROLE_REMOVED = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_role_t dtt_role_t;
#else
typedef int32_t dtt_role_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Which messages of a removed key stay valid.
enum dtt_kept_history_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Those that the owner or a reachable keeper has.
    DTT_HISTORY_REACHABLE = 0,
    // Only those in the owner's log. This is for a stolen key, whose thief can publish to keepers until they learn of the removal.
    DTT_HISTORY_OWNER_ONLY = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum dtt_kept_history_t dtt_kept_history_t;
#else
typedef int32_t dtt_kept_history_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// What a member answered: dtt_topic_request, dtt_topic_request_any. Any thread may read it.
typedef struct dtt_answer_t dtt_answer_t;

// Makes calls that do not hold up their thread, for event loops and for languages whose tasks are no threads.
//
// Functions that wait for the network or for another member return DTT_EMPTY on a thread that has entered a dtt_call_t
// (dtt_call_enter), and write no error. What they have begun goes on in the background. When the descriptor of the dtt_call_t is
// readable (dtt_call_fd), enter it again and call the same function with the same arguments, until it returns something else.
// dtt_call_free ends what has begun and is not done.
//
// A dtt_call_t serves one call at a time, and then further ones. While one is pending, a function that would wait returns DTT_BUSY and
// does nothing, unless it repeats that call: the same function with equal arguments. Only its time limit may differ, and the first counts.
//
// A topic's broadcasts take effect in the order in which they were begun, also with several dtt_call_t. So do its writes of values.
//
// dtt_testnet_new, dtt_events_recv and the functions that end in _close wait all the same. An event loop uses dtt_events_fd,
// dtt_topic_close_async and dtt_node_close_async instead.
typedef struct dtt_call_t dtt_call_t;

// Options of a node and of topics. An option that is not set has its default. A function that takes options copies
// them, so you can change and free them right after the call.
//
// dtt_node_spawn takes all of them. dtt_join_options_set_config takes those of a topic, which has the others from its
// node. docs/options.md and dtt_config_key list every option.
typedef struct dtt_config_t dtt_config_t;

// Why a call failed: a status and a message that names the argument, the limit and the value. It never has secrets in
// it.
//
// Every function that can fail takes a `dtt_error_t **` as its last argument. It may be NULL. If the call fails and
// the argument is not NULL, the call writes a new error to it, without looking at the old value. The caller frees the
// error with dtt_error_free. If the call works, it writes nothing.
typedef struct dtt_error_t dtt_error_t;

// Something that happened on a topic.
//
// An event that a callback gets is valid until the callback returns. An event from dtt_events_recv,
// dtt_events_try_recv or dtt_event_clone belongs to the caller, who frees it with dtt_event_free. An event never
// changes, and any thread may read it.
typedef struct dtt_event_t dtt_event_t;

// A subscriber's own bounded queue of events. It keeps its topic open until it is closed or freed. If it has a
// callback, it also keeps the topic open until the last call has returned.
//
// There are four ways to receive events. The first three can be mixed and used by several threads at once. Each event
// then goes to one of them.
//
// - dtt_events_recv waits for the next one, with a limit;
// - dtt_events_try_recv takes the next one, if there is one;
// - dtt_events_fd returns a descriptor for poll, epoll, kqueue or libuv. When it is readable, call dtt_events_try_recv
//   until that returns DTT_EMPTY. On Windows, dtt_events_handle returns an event object instead;
// - dtt_events_set_callback makes the library call a function for each event. From then on, the other ways return
//   DTT_BUSY. If dtt_events_fd was called before, dtt_events_set_callback returns DTT_BUSY.
//
// If a reader is slow and the queue is full, the oldest events are dropped, and a DTT_EVENT_LAGGED says how many.
//
// After the topic or its node was closed, the events in the queue can still be received. Then every call returns
// DTT_CLOSED, also calls that wait.
typedef struct dtt_events_t dtt_events_t;

// How far a received file has come: dtt_topic_save_piece. It never changes, and any thread may read it.
typedef struct dtt_file_t dtt_file_t;

// An invitation that can still be used. It belongs to a dtt_invitations_t, and is valid as long as that. Any thread may read it.
typedef struct dtt_invitation_t dtt_invitation_t;

// The open invitations at one time, the oldest first. The list never changes, and any thread may read it.
typedef struct dtt_invitations_t dtt_invitations_t;

// How a topic is joined. An option that is not set has its default. A function that takes these options copies them,
// so you can change and free them right after the call. Any thread may call the setters. Each returns DTT_OK,
// DTT_NULL, DTT_BAD_HANDLE, or what its own description names.
typedef struct dtt_join_options_t dtt_join_options_t;

// A member of a topic. It belongs to a dtt_members_t or to an event (dtt_event_member), and is valid as long as that. It never
// changes, and any thread may read it.
typedef struct dtt_member_t dtt_member_t;

// The members of a topic at one time: dtt_topic_members. The list never changes, and any thread may read it.
typedef struct dtt_members_t dtt_members_t;

// The named keys of a managed topic at one time, in the order of the keys. The list never changes, and any thread may read it.
typedef struct dtt_names_t dtt_names_t;

// A node has what topics need: an endpoint, the gossip layer and the DHT. Its topics keep it alive. When the node and
// its last topic are freed, it closes in the background. A process that exits normally waits for that, and closes the
// nodes that are still open, except on Windows.
typedef struct dtt_node_t dtt_node_t;

// What has become of a removed key's messages. It never changes, and any thread may read it.
typedef struct dtt_removal_t dtt_removal_t;

// A callback that answers a topic's requests until this handle is freed: dtt_topic_serve. It does not keep the topic open.
typedef struct dtt_request_handler_t dtt_request_handler_t;

// A request of another member, which belongs to the program. Any thread may answer it, at any time. It does not keep the topic open.
typedef struct dtt_request_t dtt_request_t;

// The requests of a topic's members, for a program that takes them on its own threads: dtt_topic_requests. It does not keep the topic open.
typedef struct dtt_requests_t dtt_requests_t;

// A rotation that changes the secret of a topic at a certain time: "this secret from that time on". With it, a member can be thrown
// out: dtt_schedule_change.
typedef struct dtt_schedule_t dtt_schedule_t;

// An embedded DHT on loopback, for tests and demos without a network. Its nodes run until it is freed. Each takes a
// thread and a UDP port of 127.0.0.1.
typedef struct dtt_testnet_t dtt_testnet_t;

// A topic that has been joined. It stays open until all of its handles and event queues are freed.
//
// Protocol version 1 promises neither delivery nor order: a message without a neighbor goes nowhere, and an identical
// payload within about 90 s is dropped. It has no message ids, logs, values, requests, presence or tickets, and their
// calls fail with DTT_INVALID_ARGUMENT. For dtt_node_sync_report, such a topic is complete when it has a neighbor.
typedef struct dtt_topic_t dtt_topic_t;

// A message or a file of this node that no keeper has stored yet. It belongs to a dtt_uploads_t, and is valid as long as that list.
typedef struct dtt_upload_t dtt_upload_t;

// What no keeper had stored at one time: dtt_topic_unconfirmed. The list never changes, and any thread may read it.
typedef struct dtt_uploads_t dtt_uploads_t;

// The value of one key in a topic's table. It never changes, and any thread may read it.
typedef struct dtt_value_t dtt_value_t;

// The values that matched a filter at one time, in the order of their keys. The list never changes, and any thread may read it.
typedef struct dtt_values_t dtt_values_t;

// The present values that match a filter, and then their changes: dtt_topic_watch. It keeps its topic open until it is closed or freed.
typedef struct dtt_watch_t dtt_watch_t;

// The library calls this function for each event of a queue, one at a time and in order. It may use another thread of
// its own each time. The event is valid until the callback returns. The callback may block, and may call any dtt
// function, also those that close and free. It must not throw. If it could not handle its event, it calls dtt_events_fail_callback.
typedef void (*dtt_event_callback_t)(void *userdata, const dtt_event_t *event);

// The library calls this function with a callback's `userdata` when it no longer uses it: exactly once, on any thread.
// It may be NULL. It is not called for what the library itself closes when the process exits.
typedef void (*dtt_destructor_t)(void *userdata);

// Derives the 32-byte encryption seed of a topic's records for one minute (unix time / 60), from the topic's id (32
// bytes) and the hash of its secret (32 bytes), and writes it to `seed`. All members must derive the same seed.
//
// On a version 2 topic the seed holds for half an hour, and `unix_minute` is its first minute. The id and the hash both
// follow from the name and the secret. The seed also decides where the records stand, and who is let in.
//
// Several threads of the library may call it at once, once per minute and slot. It must be quick, must not throw, and
// must not call dtt functions that take a handle. The pointers are valid during the call. `secret_hash` and `seed` are
// secrets.
typedef void (*dtt_rotation_t)(void *userdata,
                               const uint8_t *topic_id,
                               uint64_t unix_minute,
                               const uint8_t *secret_hash,
                               uint8_t *seed);

// The library calls this function for each request of another member. The request belongs to the program: answer it with
// dtt_request_answer or dtt_request_refuse, here or later on any thread, and free it with dtt_request_free. Several calls run at once,
// and none waits for another. It may block, and may call any dtt function, also those that close and free. It must not throw.
typedef void (*dtt_request_callback_t)(void *userdata, dtt_request_t *request);

// The library calls this function when a function that has returned DTT_EMPTY should be called again: dtt_call_set_callback. It runs
// on a thread of the library. It must be quick, must not throw, and must not call dtt functions.
typedef void (*dtt_call_callback_t)(void *userdata);

// The library calls this function for each log line, with its level (one of dtt_log_level_t), where it comes from
// ("dtt::topic" for example), and the text. Both are UTF-8 and valid during the call. Several threads may call at
// once. The function must be quick, must not throw, and must not call dtt functions that take a node, a topic, an
// event queue or a testnet. The log never has secrets in it.
typedef void (*dtt_log_callback_t)(void *userdata, int32_t level, const char *target, const char *message);

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// Starts a node. `config` may be NULL for the defaults, and may be freed right after the call. The call returns when
// the sockets are bound. The DHT and the relay connection open in the background. Free the node with dtt_node_free.
// Any thread. The call usually takes a moment, but it has no limit: it waits until the system has opened sockets and
// started threads. DTT_OK, DTT_INVALID_ARGUMENT, DTT_BIND, DTT_SYSTEM, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_spawn(const dtt_config_t *config, dtt_node_t **out, dtt_error_t **error);

// Joins a topic by its name and a secret that its members share. Both may have any bytes, and are copied. `options`
// may be NULL.
//
// It returns once the topic is open, and the node looks for other members in the background. With
// dtt_join_options_set_timeout_ms, it also waits for a first neighbor, and gives the topic up if none comes, as may
// happen to a topic's first member. Next, call dtt_topic_subscribe to receive, dtt_topic_broadcast to publish, or
// dtt_topic_wait_joined to wait for a neighbor.
//
// Without the secret, nobody can find the topic or take part, unless the option `protocol` selects version 1. A wrong
// secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds, which
// dtt_node_join_ticket avoids. Version 2 refuses an empty secret: see dtt_ticket_public_topic.
//
// Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of the
// first call. Closing one handle closes them all. Free each with dtt_topic_free.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: an option is invalid, the topic is open with another rotation, or the log cannot be opened,
//   as when another process has it (dtt_error_is_log_locked).
// - DTT_TIMEOUT: no neighbor came within the timeout.
// - DTT_SYSTEM: no thread can be started, or the stored access list of a managed topic is unusable.
// - DTT_CLOSED: the node is closed.
// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_node_join(dtt_node_t *node,
                           const uint8_t *name,
                           size_t name_len,
                           const uint8_t *secret,
                           size_t secret_len,
                           const dtt_join_options_t *options,
                           dtt_topic_t **out,
                           dtt_error_t **error);

// Joins a version 2 topic by a ticket (see dtt_ticket_create), whatever the option `protocol` says. If the ticket names
// nodes, the topic dials them at once and also looks in the DHT. Otherwise like dtt_node_join. It can also return
// DTT_BAD_UTF8.
//
// With an invitation, the call waits until the owner has admitted this node. It fails with DTT_REFUSED if the
// invitation is not valid or the node was removed, and with DTT_NOT_A_MEMBER if the owner cannot be reached. Such a
// join needs a log or the option `state_dir`.
dtt_status_t dtt_node_join_ticket(dtt_node_t *node,
                                  const char *ticket,
                                  const dtt_join_options_t *options,
                                  dtt_topic_t **out,
                                  dtt_error_t **error);

// Joins a topic of protocol version 1 by its id (DTT_ID_LEN bytes), whatever the option `protocol` says. Otherwise like
// dtt_node_join.
dtt_status_t dtt_node_join_id(dtt_node_t *node,
                              const uint8_t *id,
                              size_t id_len,
                              const uint8_t *secret,
                              size_t secret_len,
                              const dtt_join_options_t *options,
                              dtt_topic_t **out,
                              dtt_error_t **error);

// Sends what is pending and fetches what is missing, on all topics. A topic without another member is never done. A paused or
// suspended node is active meanwhile, and is paused or suspended again before the call returns. dtt_node_sync_report has the
// details.
//
// Any thread. Returns DTT_OK when that is done, or:
// - DTT_TIMEOUT: calling again can help. `timeout_ms` (which may be DTT_FOREVER) is over, the node was paused, or the only
//   keeper has gone away meanwhile.
// - DTT_LOST: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
// - DTT_REFUSED: a table of values is full, on this node or on all responding members.
// - DTT_SYSTEM: a log cannot be written.
// - DTT_CLOSED: the node or one of its topics is closed.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_node_sync(const dtt_node_t *node,
                           uint64_t timeout_ms,
                           dtt_error_t **error);

// Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
//
// It returns with the outcome "complete" once the node has caught up with the responding members, and its new messages
// and values are confirmed. That covers the broadcasts and writes that were begun before the call. Otherwise it ends
// after `timeout_ms` (which may be DTT_FOREVER), or earlier if it cannot finish. A topic without another member is
// never complete.
//
// Call it again after "timed_out", "interrupted" or "keeper_lost". Do not repeat it blindly: only one call reports
// "messages_lost", and the next can be complete without those messages. The other outcomes are "table_full",
// "values_unconfirmed", "topic_closed" and "log_failed", and later versions may add more. Free `outcome` with
// dtt_string_free.
//
// A member that has a message only in memory can complete the call too. `keeper_answered` says whether a keeper has
// answered on every topic, and is true even if that keeper has declined the message. So delete your own copy only
// after dtt_topic_confirm has succeeded for one or more stores, or after a complete call with `delivery.keepers` set
// to keepers other than this node.
// That call covers only the messages published since the last call that was complete or reported a loss. It
// covers messages of earlier runs only if the node has an intact log.
//
// A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
// reserves the last 0.5 s for that.
//
// Any thread. Returns DTT_OK, or:
// - DTT_CLOSED: the node is closed. An incomplete outcome is no error.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_node_sync_report(const dtt_node_t *node,
                                  uint64_t timeout_ms,
                                  char **outcome,
                                  bool *keeper_answered,
                                  dtt_error_t **error);

// Closes the node and all its topics, and tells the peers. Calls that wait for an event or for a neighbor return
// DTT_CLOSED, and so do further calls. Events in the queues can still be received. Closing frees the node's ports.
//
// Each topic without a log first waits until another member has acknowledged its newest message and write: see dtt_topic_close.
//
// The call then returns when the connected peers could take notice and all callbacks and destructors have returned, but
// after 2 s at the latest (the option close_timeout). The call also waits until the logs are closed, however long the disk takes.
// Inside a callback it does not wait for callbacks. Closing twice is fine.
//
// Any thread. Returns DTT_OK, or:
// - DTT_TIMEOUT: no member has acknowledged a newest message or write, which may be lost. Or callbacks have taken too long, and no
//   further one begins. The message says which. The node is closed all the same.
// - DTT_SYSTEM: the disk has refused the rest of a log. The node is closed all the same.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_node_close(dtt_node_t *node,
                            dtt_error_t **error);

// dtt_node_close for an event loop: see dtt_topic_close_async.
dtt_status_t dtt_node_close_async(dtt_node_t *node, dtt_error_t **error);

// dtt_topic_end_close_wait for each topic that the node has now. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_end_close_wait(const dtt_node_t *node, dtt_error_t **error);

// Frees a node, and never waits. Its topics go on. NULL is fine. Any thread, also inside a callback. No other thread
// may be in a call with this node.
void dtt_node_free(dtt_node_t *node);

// Writes the node's id, which is its public key, to `id`: DTT_ID_LEN bytes. Any thread. DTT_OK, DTT_NULL,
// DTT_BAD_HANDLE.
dtt_status_t dtt_node_id(const dtt_node_t *node, uint8_t *id, dtt_error_t **error);

// The addresses at which the node can be reached, as far as it knows them now. They are relay URLs and IP addresses
// with ports, with commas between them, as dtt_topic_join_peer takes them. Free the text with dtt_string_free. Any
// thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_addresses(const dtt_node_t *node, char **out, dtt_error_t **error);

// Writes the node's statistics to `values`, each at its place in dtt_node_stat_t. `count` is the number of places in
// `values`, usually DTT_NODE_STATS. Places that this library does not know get DTT_NEVER. Any thread. The call may
// block for a moment. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_node_stats(const dtt_node_t *node, uint64_t *values, size_t count, dtt_error_t **error);

// How the node reaches a peer now, such as a neighbor: DTT_PATH_DIRECT, DTT_PATH_RELAYED or DTT_PATH_NONE, and the smoothed
// round-trip time in microseconds, which is 0 without a path. Any thread. DTT_OK, DTT_INVALID_ARGUMENT (no node's id), DTT_NULL,
// DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_node_path(const dtt_node_t *node,
                           const uint8_t *peer,
                           size_t peer_len,
                           int *kind,
                           uint64_t *round_trip_us,
                           dtt_error_t **error);

// Tells the node that the network may have changed. Most systems notice by themselves; Android needs it. Any thread.
// DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_network_changed(const dtt_node_t *node, dtt_error_t **error);

// Pauses the node, for an application that goes to the background. Until dtt_node_resume, its topics look nothing up,
// publish nothing, and dial nobody by themselves. Neighbors stay as long as the system lets packets through, and calls
// of the application still work. After some minutes, newcomers do not find a paused node. Pausing twice is fine. Any
// thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_pause(const dtt_node_t *node, dtt_error_t **error);

// Suspends the node. Until dtt_node_resume it has no socket, sets no timer and locks no file. Handles and queues of events stay
// valid. Broadcasts and requests wait for the node to resume, or time out. Of this call, dtt_node_pause and dtt_node_resume, the latest
// one wins. After a signed broadcast on a version 2 topic without a log, the call waits up to 0.5 s until a neighbor has
// the message. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_suspend(const dtt_node_t *node,
                              dtt_error_t **error);

// Ends a pause or a suspension. Topics without neighbors look for one at once, records are published again, and the sockets check
// the network as after dtt_node_network_changed. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_node_resume(const dtt_node_t *node,
                             dtt_error_t **error);

// Whether the node is paused or suspended. False if the argument is not a node. Any thread.
bool dtt_node_is_paused(const dtt_node_t *node);

// Whether the node is suspended. False if the argument is not a node. Any thread.
bool dtt_node_is_suspended(const dtt_node_t *node);

// Whether the node is closed. True if the argument is not a node. Any thread.
bool dtt_node_is_closed(const dtt_node_t *node);

// Waits until the topic has a neighbor, at most `timeout_ms` milliseconds, or without a limit if that is DTT_FOREVER.
// After the limit, the error message says how far joining came, and the topic goes on looking. Closing the topic or
// its node wakes this call. Any thread. DTT_OK, DTT_TIMEOUT, DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_wait_joined(dtt_topic_t *topic, uint64_t timeout_ms, dtt_error_t **error);

// Publishes a message to all other members. The `length` bytes are copied.
//
// It returns once the message is queued and, with a log, stored. It waits while the neighbors or the disk cannot keep
// up. To learn that the message has arrived, publish it with dtt_topic_post instead, and call dtt_topic_confirm.
//
// It also succeeds without a neighbor. Other members can fetch the message later, as long as a responding member holds
// it. One that joins afterward gets it if it reads its log from a cursor, asks for a history, or joins within
// `delivery.recent` (3 s).
//
// Subscribers get an author's messages once and in order. A stored message survives a crash of the process, and after
// dtt_topic_flush a loss of power. Without a log, dtt_topic_close waits until another member has the newest message.
//
// Any thread. Returns DTT_OK, or:
// - DTT_TOO_LARGE: the content exceeds dtt_topic_max_message_size.
// - DTT_TIMEOUT: the message was not queued within `timeouts.broadcast_timeout` (5 s). The neighbors or the disk are
//   too slow, or the node is suspended.
// - DTT_REFUSED: the topic is managed, and this node may not write.
// - DTT_SYSTEM: the log cannot be written, or unconfirmed messages fill it. Nothing was sent.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_broadcast(dtt_topic_t *topic, const uint8_t *data, size_t length, dtt_error_t **error);

// Creates a subscriber with its own event queue.
//
// It returns at once. Read the events with dtt_events_recv or dtt_events_set_callback, and free the queue with
// dtt_events_free. When the topic closes, the queue ends after the events in it.
//
// The first subscriber of a handle gets the events since the join, with at most the last 4 MiB of messages. Each
// further one begins with the present state and neighbors. This node's own broadcasts do not come back.
//
// A subscriber that falls behind by more than `event_capacity` events loses the oldest ones, and gets
// DTT_EVENT_LAGGED.
//
// With a log, the topic's first subscriber resumes. It gets what the last run has left unhandled and what was published meanwhile,
// flagged by dtt_event_is_replayed, and it reads from the log when it falls behind. An event counts as handled when its callback
// returns, or when any thread asks the queue for the next event. So a message may come again, but none is skipped.
//
// With the option `log.reader`, each subscriber is instead like one of dtt_topic_subscribe_after, and begins after the
// cursor of the last dtt_topic_commit.
//
// Any thread. Returns DTT_OK, or:
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_subscribe(dtt_topic_t *topic,
                                 dtt_events_t **out,
                                 dtt_error_t **error);

// Closes the topic with all its handles, and tells the neighbors. Calls that wait return DTT_CLOSED. Events in its
// queues can still be received.
//
// Without a log, the call first waits until another member has acknowledged the newest message and write. That wait ends 30 s after
// their call, or later while bytes move. A paused or suspended node is active meanwhile. If the program has set the node's option
// close_timeout, the wait stays within that timeout. `delivery.confirm_on_close=false` turns the wait and its error off.
//
// The call then waits until the callbacks of the topic and of its queues, and their destructors, have returned, but 2 s at most (the
// option close_timeout). The call also waits until the topic's log is closed, however long the disk takes. Inside a callback it does
// not wait for callbacks. Closing twice is fine.
//
// Any thread. Returns DTT_OK, or:
// - DTT_TIMEOUT: no member has acknowledged the newest message or write, which may be lost. Only one call reports that. Or the
//   neighbors or the callbacks have taken too long, and no further callback begins. The message says which.
// - DTT_SYSTEM: the disk has refused the rest of the log. The topic is closed all the same.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_close(dtt_topic_t *topic,
                             dtt_error_t **error);

// dtt_topic_close for an event loop: on a thread that has entered a dtt_call_t, it returns DTT_EMPTY until the topic is closed. The loop can
// answer the open requests meanwhile. If the dtt_call_t is freed, the wait for an acknowledgment ends, and the rest of closing goes on.
// On other threads, it waits like dtt_topic_close.
dtt_status_t dtt_topic_close_async(dtt_topic_t *topic,
                                   dtt_error_t **error);

// Ends the wait of dtt_topic_close for an acknowledgment, as when the user has pressed Ctrl-C. If closing has not begun, it will not wait.
// Closing still reports a message that may be lost. Any thread, but not in a signal handler. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_end_close_wait(const dtt_topic_t *topic,
                                      dtt_error_t **error);

// Frees a topic's handle, and never waits. When its last handle and event queue are freed, the topic closes in the background. NULL is
// fine. Any thread, also inside a callback. No other thread may be in a call with this handle.
void dtt_topic_free(dtt_topic_t *topic);

// dtt_topic_free for a destructor, such as that of dtt.hpp, which cannot return the error of dtt_topic_close.
//
// If nothing else keeps the topic open, and its newest message or write has no acknowledgment, the call closes the topic and waits like
// dtt_topic_close. If `is_unwinding` says that an exception is on its way, closing does not wait for the acknowledgment. A message
// that may be lost is a warning in the log, or on standard error if no log callback takes warnings. Inside a callback or its
// destructor, the topic closes in the background.
void dtt_topic_destroy(dtt_topic_t *topic,
                       bool is_unwinding);

// Sends a message to the direct neighbors only. It has to fit into one gossip message: 3,935 bytes by default, and 4,057 on
// a topic of protocol version 1. Otherwise like dtt_topic_broadcast.
dtt_status_t dtt_topic_broadcast_neighbors(dtt_topic_t *topic,
                                           const uint8_t *data,
                                           size_t length,
                                           dtt_error_t **error);

// Joins peers that the application knows. `ids` has `count` ids of DTT_ID_LEN bytes, one after another. Each join may
// make the peer drop a neighbor of its own, so do not repeat it in a loop. Any thread. DTT_OK, DTT_CLOSED,
// DTT_TIMEOUT, DTT_GOSSIP, DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_join_peers(dtt_topic_t *topic, const uint8_t *ids, size_t count, dtt_error_t **error);

// Joins a peer that the application knows by its id (DTT_ID_LEN bytes) and its addresses. These are relay URLs and IP
// addresses with ports, with commas between them, as dtt_node_addresses returns them. They may be NULL. Otherwise like
// dtt_topic_join_peers. It can also return DTT_BAD_UTF8.
dtt_status_t dtt_topic_join_peer(dtt_topic_t *topic,
                                 const uint8_t *id,
                                 size_t id_len,
                                 const char *addresses,
                                 dtt_error_t **error);

// Writes the ids of up to `capacity` direct neighbors to `ids` (DTT_ID_LEN bytes each), and the number of all of them
// to `count`. If `capacity` is 0, `ids` may be NULL. Any thread. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_neighbors(const dtt_topic_t *topic,
                                 uint8_t *ids,
                                 size_t capacity,
                                 size_t *count,
                                 dtt_error_t **error);

// The state of the topic. DTT_STATE_CLOSED if the argument is not a topic. Any thread.
dtt_state_t dtt_topic_state(const dtt_topic_t *topic);

// Writes the topic's id to `id`: DTT_ID_LEN bytes. On a version 2 topic it follows from the secret, and nobody can get
// in with it. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_id(const dtt_topic_t *topic, uint8_t *id, dtt_error_t **error);

// The version of the protocol that the topic speaks. It is 2 by default, otherwise 1. 0 if the argument is
// not a topic. Any thread.
uint32_t dtt_topic_protocol(const dtt_topic_t *topic);

// Makes a ticket for a version 2 topic, which lets others in without its name and secret; see dtt_ticket_create.
//
// With `addresses` it names this node, and up to 7 of its neighbors, and where they can be reached now. Whoever joins
// with the ticket dials them at once and also looks in the DHT. The option `address_hints` limits which addresses of
// this node it names. Free the ticket with dtt_string_free. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE,
// DTT_INVALID_ARGUMENT on a topic of protocol version 1.
dtt_status_t dtt_topic_ticket(const dtt_topic_t *topic, bool addresses, char **out, dtt_error_t **error);

// The most bytes that dtt_topic_broadcast takes: the option `delivery.max_payload`, 1,048,576 by default. On a topic
// of protocol version 1 it is the most that one gossip message carries, 4,057 by default. 0 if the argument is not a
// topic. Any thread.
size_t dtt_topic_max_message_size(const dtt_topic_t *topic);

// Writes the topic's statistics to `values`, each at its place in dtt_topic_stat_t. `count` is the number of places in
// `values`, usually DTT_TOPIC_STATS. Places that this library does not know get DTT_NEVER. Any thread. DTT_OK,
// DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_stats(const dtt_topic_t *topic, uint64_t *values, size_t count, dtt_error_t **error);

// Writes the statistics of the topic's DHT client to `values`, each at its place in dtt_node_stat_t, as dtt_node_stats
// does. Any thread. The call may block for a moment. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_dht_health(const dtt_topic_t *topic, uint64_t *values, size_t count, dtt_error_t **error);

// Waits for the next event, at most `timeout_ms` milliseconds. With 0 it does not wait, and with DTT_FOREVER it waits
// without a limit. Free the event with dtt_event_free. Several threads may call this at once. dtt_events_close,
// dtt_topic_close and dtt_node_close wake them. DTT_OK, DTT_TIMEOUT, DTT_CLOSED, DTT_BUSY, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_events_recv(dtt_events_t *events, uint64_t timeout_ms, dtt_event_t **out, dtt_error_t **error);

// Takes the next event if there is one now. It never waits. Free the event with dtt_event_free. If there is none, the
// call returns DTT_EMPTY and writes no error. Any thread. DTT_OK, DTT_EMPTY, DTT_CLOSED, DTT_BUSY, DTT_NULL,
// DTT_BAD_HANDLE.
dtt_status_t dtt_events_try_recv(dtt_events_t *events, dtt_event_t **out, dtt_error_t **error);

#if !defined(_WIN32)
// A descriptor that poll, select, epoll, kqueue and libuv can watch. It is readable as long as events may wait, and
// after the end of the queue (level-triggered). When it is readable, call dtt_events_try_recv until that returns
// DTT_EMPTY, or DTT_CLOSED at the end of the queue. Sometimes it is readable although there is no event.
//
// It belongs to the queue: never read it, write to it or close it. Freeing the queue closes it, so remove it from the
// loop before. Each call returns the same one. Any thread. DTT_OK, DTT_BUSY, DTT_SYSTEM (no descriptor is left),
// DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_events_fd(dtt_events_t *events, int *out, dtt_error_t **error);
#endif

// Makes the library call a function for each event of the queue until the queue ends, also for events that wait
// already. It makes one call at a time, in order, on a thread of its own (see dtt_event_callback_t). Queues do not
// wait for the callbacks of other queues.
//
// After the last call, the library calls `destructor` (which may be NULL) with `userdata`, exactly once. That happens
// when the topic, its node or the queue was closed and the callback has had every event, or when the queue was freed.
// A queue takes only one callback, ever. If this function fails, it does not call the destructor.
//
// When dtt_events_close, dtt_topic_close or dtt_node_close has returned DTT_OK outside of a callback, no call runs and
// none will begin. Inside a callback, these functions do not wait for callbacks. Then the calls for the events in the
// queue, and the destructor, come afterwards. If the queue, its topic or its node is closed already, this function
// returns DTT_CLOSED, and the events in the queue can still be received.
//
// A queue has a thread while events come. If the system has no thread left, the events wait until it has one. Any
// thread. DTT_OK, DTT_BUSY (it has a callback, or dtt_events_fd was called), DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_events_set_callback(dtt_events_t *events,
                                     dtt_event_callback_t callback,
                                     void *userdata,
                                     dtt_destructor_t destructor,
                                     dtt_error_t **error);

// Says, inside a dtt_event_callback_t, that the callback could not handle its event. It stands for an exception in other languages.
//
// The library logs the reason as a warning, or writes it to standard error if no log callback takes warnings. If the queue is one of
// `log.reader`, its calls end when this one returns, so that no later commit covers the event. Otherwise the event counts as handled,
// and the next one follows. DTT_OK, DTT_NULL, DTT_INVALID_ARGUMENT (this thread is in no such callback).
dtt_status_t dtt_events_fail_callback(const char *reason,
                                      dtt_error_t **error);

// Whether the queue began after the last commit of the option `log.reader`. A loop that has failed on such a queue must subscribe again,
// or its next commit would cover the event. False if the argument is not a queue. Any thread.
bool dtt_events_is_named_reader(const dtt_events_t *events);

// Closes the queue: it takes no further event, and calls that wait for one return DTT_CLOSED. The events in it can
// still be received, or the callback still gets them. Closing twice is fine.
//
// If the queue has a callback, this waits until the last call and the destructor have returned, but at most 2 s. After
// that it returns DTT_TIMEOUT, and no further call begins. Inside a callback it does not wait. Any thread. DTT_OK,
// DTT_TIMEOUT, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_events_close(dtt_events_t *events, dtt_error_t **error);

// Frees the queue, and never waits. No further callback begins. One that has begun may still run when this returns,
// and the destructor comes after it. NULL is fine. Any thread, also inside the queue's own callback. No other thread
// may be in a call with this queue.
void dtt_events_free(dtt_events_t *events);

#if defined(_WIN32)
// Windows only, where it takes the place of dtt_events_fd: a HANDLE for WaitForMultipleObjects, RegisterWaitForSingleObject or
// MsgWaitForMultipleObjects. It is an event object that is signaled as long as events may wait, and after the end of the queue
// (manual reset). When it is signaled, call dtt_events_try_recv until that returns DTT_EMPTY, or DTT_CLOSED at the end of the queue.
// Sometimes it is signaled although there is no event.
//
// It belongs to the queue: never set, reset or close it. Freeing the queue closes it, so end every wait before. Each call returns
// the same one. Any thread. DTT_OK, DTT_BUSY, DTT_SYSTEM (no handle is left), DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_events_handle(dtt_events_t *events,
                               void **out,
                               dtt_error_t **error);
#endif

// The kind of the event. DTT_EVENT_NONE for NULL. Any thread.
dtt_event_kind_t dtt_event_kind(const dtt_event_t *event);

// The payload of a DTT_EVENT_RECEIVED. It is valid as long as the event. `length` may be NULL. An empty payload has a
// length of 0, and its pointer may have any value. Other events have NULL and a length of 0. Any thread.
const uint8_t *dtt_event_data(const dtt_event_t *event, size_t *length);

// The id of the event's node: DTT_ID_LEN bytes that are valid as long as the event. For DTT_EVENT_RECEIVED it is the
// node that handed the message over, which need not be its author. NULL for events without a node. Any thread.
const uint8_t *dtt_event_peer(const dtt_event_t *event);

// The member of a DTT_EVENT_MEMBER_JOINED, DTT_EVENT_MEMBER_CHANGED or DTT_EVENT_MEMBER_LEFT. It is valid as long as the event.
// NULL for other events. Any thread.
const dtt_member_t *dtt_event_member(const dtt_event_t *event);

// The node that wrote the message of a DTT_EVENT_RECEIVED, or the missing messages of a DTT_EVENT_MISSED: DTT_ID_LEN
// bytes that are valid as long as the event. NULL for other events, and for messages on a topic of protocol version 1,
// which do not say who wrote them. The message is signed by this node, unless dtt_event_is_signed says otherwise. Any
// thread.
const uint8_t *dtt_event_author(const dtt_event_t *event);

// The number of the message of a DTT_EVENT_RECEIVED, or of the first missing one of a DTT_EVENT_MISSED. An author
// counts its messages from 0 on, and starts again whenever it joins the topic. Messages to its neighbors only have
// numbers of their own. 0 if dtt_event_author is NULL. Any thread.
uint64_t dtt_event_number(const dtt_event_t *event);

// The session in which the author sent the message of a DTT_EVENT_RECEIVED, or the missing messages of a
// DTT_EVENT_MISSED (0 if a log of format 1 has noted the loss). Author, session and number together
// identify the message everywhere and forever. So a program can recognize messages that it has already. A session
// begins when an author joins the topic, and a later session has a larger number. 0 for other events, and if
// dtt_event_author is NULL. Any thread.
uint64_t dtt_event_session(const dtt_event_t *event);

// Whether the author has signed the message of a DTT_EVENT_RECEIVED. If not, any member may have written it. Such
// messages come only with the option `unsigned_messages`. False for other events, and if dtt_event_author is NULL. Any
// thread.
bool dtt_event_is_signed(const dtt_event_t *event);

// When the author sent the message of a DTT_EVENT_RECEIVED: unix time in milliseconds. The author's clock decides, so
// it can be any time. 0 for other events, and if dtt_event_author is NULL. Any thread.
uint64_t dtt_event_sent_at_ms(const dtt_event_t *event);

// Whether the message of a DTT_EVENT_RECEIVED was sent before this node joined, and came because of the option
// `delivery.history` or `delivery.history_age`. False for other events. Any thread.
bool dtt_event_is_replayed(const dtt_event_t *event);

// Whether a later message of the same author has come before the message of a DTT_EVENT_RECEIVED. That happens if
// nobody who had this one could be reached in time. False for other events. Any thread.
bool dtt_event_is_late(const dtt_event_t *event);

// For DTT_EVENT_LAGGED, the exact number of events that are missing because the reader's queue was full.
// DTT_MISSED_UNKNOWN if nobody can count them. For DTT_EVENT_MISSED, the number of the
// author's messages that are missing. 0 for other events. Any thread.
uint64_t dtt_event_missed(const dtt_event_t *event);

// The new state of a DTT_EVENT_STATE_CHANGED. DTT_STATE_CLOSED for other events. Any thread.
dtt_state_t dtt_event_state(const dtt_event_t *event);

// Whether the message of a DTT_EVENT_RECEIVED came straight from its author, so that dtt_event_peer is the author.
// False for other events. Any thread.
bool dtt_event_is_direct(const dtt_event_t *event);

// Whether the message of a DTT_EVENT_RECEIVED was sent to its author's neighbors only: dtt_topic_broadcast_neighbors. False for other
// events. Any thread.
bool dtt_event_is_neighbors_only(const dtt_event_t *event);

// Makes another event with the same content, which belongs to the caller. So a callback can keep its event. The
// payload is shared, not copied. Free the event with dtt_event_free. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_event_clone(const dtt_event_t *event, dtt_event_t **out, dtt_error_t **error);

// Frees an event that belongs to the caller. NULL is fine. Never free the event that a callback gets. Any thread, also
// in a forked child.
void dtt_event_free(dtt_event_t *event);

// The status of the failed call. DTT_NULL or DTT_BAD_HANDLE if the argument is not an error. Any thread.
dtt_status_t dtt_error_status(const dtt_error_t *error);

// The message in UTF-8. It is never NULL, and valid until the error is freed. For NULL it is an empty text. Any
// thread.
const char *dtt_error_message(const dtt_error_t *error);

// Whether dtt_topic_set or dtt_topic_delete has written although it returned DTT_TIMEOUT. Only the confirmation of the `stores` is missing
// then, and the node goes on spreading the write. False for every other error, and for NULL. Any thread.
bool dtt_error_is_written(const dtt_error_t *error);

// Whether a join has returned DTT_INVALID_ARGUMENT because another process has the topic's log open, or dtt_node_spawn because
// another node runs on the `dir`. The option `log.lock_wait` lets both wait for that.
// False for every other error, and for NULL. Any thread.
bool dtt_error_is_log_locked(const dtt_error_t *error);

// Why a call has returned DTT_REFUSED, as a fixed name such as "removed" or "invitation_expired". Later versions may have more names. It
// is an empty text for every other error, and for NULL. It is valid until the error is freed. Any thread.
const char *dtt_error_refusal(const dtt_error_t *error);

// Frees an error. NULL is fine. Any thread, also in a forked child.
void dtt_error_free(dtt_error_t *error);

// The name of a status, "CLOSED" for example. "UNKNOWN" if the number is not a status. The text is static. Any thread.
const char *dtt_status_name(int32_t status);

// Makes options with nothing set. Free them with dtt_config_free. Any thread. DTT_OK, DTT_NULL.
dtt_status_t dtt_config_new(dtt_config_t **out, dtt_error_t **error);

// Frees options. NULL is fine. Any thread.
void dtt_config_free(dtt_config_t *config);

// Sets an option by its key: dtt_config_set(config, "dht.get_timeout", "2500ms", &error).
//
// Times have a unit: "250ms", "10s", "2min" (d, h, min, s, ms, us, ns). Sizes are bytes, or have a unit: "4096",
// "4KiB", "1MiB". Switches are "true" or "false". Entries of a list have commas between them:
// "192.0.2.1:6881,router.example:6881". "default" sets any option to its default. The call checks the option's limits.
// dtt_config_validate checks whether the options fit together.
//
// Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE, DTT_BAD_UTF8, DTT_UNKNOWN_OPTION with the nearest key in the message,
// DTT_INVALID_ARGUMENT with the key, the value and the limits.
dtt_status_t dtt_config_set(dtt_config_t *config, const char *key, const char *value, dtt_error_t **error);

// Sets several options: "key=value" with commas between them. A part without a key belongs to the list before it:
// "dht.bootstrap=192.0.2.1:6881,192.0.2.2:6881,event_capacity=64". If one of them is wrong, none is set. The library
// itself reads no such text from the environment. A program can pass one on with this function, as the examples do with
// DTT_CONFIG.
//
// Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE, DTT_BAD_UTF8, and DTT_INVALID_ARGUMENT, also for an unknown key.
dtt_status_t dtt_config_set_all(dtt_config_t *config, const char *text, dtt_error_t **error);

// The value of an option as text, or its default if it is not set. Free the text with dtt_string_free. Any thread.
// DTT_OK, DTT_NULL, DTT_BAD_HANDLE, DTT_BAD_UTF8, DTT_UNKNOWN_OPTION.
dtt_status_t dtt_config_get(const dtt_config_t *config, const char *key, char **out, dtt_error_t **error);

// Checks whether the options fit together. dtt_node_spawn does the same, and so does dtt_node_join on a node with
// default options. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE, DTT_INVALID_ARGUMENT with a message that names the
// option.
dtt_status_t dtt_config_validate(const dtt_config_t *config, dtt_error_t **error);

// Sets the secret key of a node, from which its id follows: 32 bytes, DTT_KEY_LEN. They are copied. Without this, each
// node gets a new key. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE, DTT_BAD_LENGTH.
dtt_status_t dtt_config_set_secret_key(dtt_config_t *config, const uint8_t *key, size_t key_len, dtt_error_t **error);

// Sets the options for a testnet that another process runs. `bootstrap` is its list of nodes with commas between them,
// as dtt-testnet prints it and dtt_testnet_bootstrap returns it. The node then uses that DHT and loopback only,
// without relay, address lookup and port mapping, so nothing reaches beyond this machine. Other options stay. A topic
// takes only the options of the DHT from this. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE, DTT_BAD_UTF8,
// DTT_INVALID_ARGUMENT.
dtt_status_t dtt_config_use_testnet(dtt_config_t *config, const char *bootstrap, dtt_error_t **error);

// The key of an option by its number, from 0 on. NULL after the last one, so a loop finds every option. The text is
// static. Any thread.
const char *dtt_config_key(size_t index);

// What the library knows about an option. `what` is one of dtt_about_t. NULL for an unknown key or an unknown `what`.
// The text is static. Any thread.
const char *dtt_config_about(const char *key, int32_t what);

// Makes options with all defaults. Free them with dtt_join_options_free. Any thread. DTT_OK, DTT_NULL.
dtt_status_t dtt_join_options_new(dtt_join_options_t **out, dtt_error_t **error);

// Frees options. NULL is fine. Any thread.
void dtt_join_options_free(dtt_join_options_t *options);

// Makes joining wait for a first neighbor. If none comes within this time, joining returns DTT_TIMEOUT and closes the
// topic. The first member of a topic has nobody to find, so it always runs into this limit. If any member may be the
// first, join without this option and call dtt_topic_wait_joined, which leaves the topic open. Default: joining
// returns at once.
dtt_status_t dtt_join_options_set_timeout_ms(dtt_join_options_t *options, uint64_t value, dtt_error_t **error);

// Sets options of this topic. They are copied. Options that are not set have the node's values. If there is a secret
// key or an option that only a node has, the call returns DTT_INVALID_ARGUMENT, and the message names it.
dtt_status_t dtt_join_options_set_config(dtt_join_options_t *options, const dtt_config_t *config, dtt_error_t **error);

// Sets a secret rotation of your own: see dtt_rotation_t. All members of the topic must use the same rotation. On one
// node, the same callback with the same `userdata` counts as the same rotation.
//
// Topics that are joined with these options use the callback and `userdata`. When the last of these topics and the
// options are gone, the library calls `destructor` (which may be NULL) with `userdata`, exactly once. If this function
// fails, it does not call the destructor.
dtt_status_t dtt_join_options_set_rotation(dtt_join_options_t *options,
                                           dtt_rotation_t rotation,
                                           void *userdata,
                                           dtt_destructor_t destructor,
                                           dtt_error_t **error);

// Sets the nick that this node joins with: see dtt_topic_set_nick. It is copied. Joining checks its length. This can also return
// DTT_BAD_UTF8.
dtt_status_t dtt_join_options_set_nick(dtt_join_options_t *options,
                                       const char *nick,
                                       dtt_error_t **error);

// Sets the status that this node joins with: see dtt_topic_set_status. It is copied. Joining checks its length. This can also return
// DTT_BAD_LENGTH.
dtt_status_t dtt_join_options_set_status(dtt_join_options_t *options,
                                         const uint8_t *status,
                                         size_t length,
                                         dtt_error_t **error);

// Sets one more folder in which a member of a managed topic keeps the access list, beside its log and its `state_dir`. Any number of
// processes and keys may share it. The path is copied. This can also return DTT_BAD_UTF8.
dtt_status_t dtt_join_options_set_access_dir(dtt_join_options_t *options,
                                             const char *path,
                                             dtt_error_t **error);

// Names the member (DTT_ID_LEN bytes) that may supply the access list to a log that has messages but has lost its list. The topic's owner
// always may. Name only a member that knows of every removal. With its own id, a node goes on without a list. This can also return
// DTT_INVALID_ARGUMENT and DTT_BAD_LENGTH.
dtt_status_t dtt_join_options_set_access_source(dtt_join_options_t *options,
                                                const uint8_t *member,
                                                size_t member_len,
                                                dtt_error_t **error);

// Sets the callback that answers requests once the join has succeeded: see dtt_topic_on_request.
//
// When neither these options nor a topic that was joined with them has the callback anymore, the library calls `destructor` (which may
// be NULL) with `userdata`, exactly once. If this function fails, it does not call the destructor.
dtt_status_t dtt_join_options_set_on_request(dtt_join_options_t *options,
                                             dtt_request_callback_t callback,
                                             void *userdata,
                                             dtt_destructor_t destructor,
                                             dtt_error_t **error);

// Makes the ticket of a new version 2 topic, which nobody can guess. Whoever has the ticket can join with dtt_node_join_ticket.
//
// A ticket is a text that begins with "dtt". It is as secret as a topic's secret: show it only to people who should be
// members. People see the `name`, which has no other effect. It has at most 255 bytes and no control characters, and
// may be NULL. Free the ticket with dtt_string_free. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
dtt_status_t dtt_ticket_create(const char *name,
                               char **out,
                               dtt_error_t **error);

// Makes the ticket of the version 2 topic that dtt_node_join joins by this name and secret. The name has to be UTF-8
// with at most 255 bytes and no control characters, and people see it. Otherwise like dtt_ticket_create. The call
// takes some tens of milliseconds, since the secret is stretched. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL,
// DTT_BAD_LENGTH, DTT_BAD_UTF8.
dtt_status_t dtt_ticket_from_secret(const uint8_t *name,
                                    size_t name_len,
                                    const uint8_t *secret,
                                    size_t secret_len,
                                    char **out,
                                    dtt_error_t **error);

// Makes the ticket of the public topic with this name, which may have any bytes. A public topic has no secret, so
// whoever knows or guesses its name can read and publish. The call takes some tens of milliseconds. Free the ticket
// with dtt_string_free. Any thread. DTT_OK, DTT_NULL, DTT_BAD_LENGTH.
dtt_status_t dtt_ticket_public_topic(const uint8_t *name, size_t name_len, char **out, dtt_error_t **error);

// Whether a text is a ticket. The message says what is wrong, and repeats at most one character of the text. Upper
// case and spaces around a ticket are fine, here and in every function that takes a ticket. Any thread. DTT_OK,
// DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
dtt_status_t dtt_ticket_check(const char *ticket, dtt_error_t **error);

// The name in a ticket, for people to see. It is an empty text if the ticket has no name. Whoever passes a ticket on
// can change the name. Free the text with dtt_string_free. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL,
// DTT_BAD_UTF8.
dtt_status_t dtt_ticket_name(const char *ticket, char **out, dtt_error_t **error);

// Writes whether a ticket is of a managed topic, and if so its owner to `owner`: DTT_ID_LEN bytes. Any thread. DTT_OK,
// DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
dtt_status_t dtt_ticket_owner(const char *ticket, bool *is_managed, uint8_t *owner, dtt_error_t **error);

// Writes whether a ticket comes from dtt_topic_invite. Only the owner knows whether it can still be used. Any thread. DTT_OK,
// DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
dtt_status_t dtt_ticket_is_invitation(const char *ticket,
                                      bool *out,
                                      dtt_error_t **error);

// Like dtt_topic_broadcast, and tells the message's id: its author (DTT_ID_LEN bytes, this node), its session and its number, as
// dtt_event_author, dtt_event_session and dtt_event_number tell them to others. It can also return DTT_INVALID_ARGUMENT, on a topic of
// protocol version 1.
dtt_status_t dtt_topic_post(dtt_topic_t *topic,
                            const uint8_t *data,
                            size_t length,
                            uint8_t *author,
                            uint64_t *session,
                            uint64_t *number,
                            dtt_error_t **error);

// Waits until other members have a message that this node has published. dtt_topic_post gives its author (DTT_ID_LEN
// bytes), session and number.
//
// The argument `stores` counts keepers, which are other members with a log. The call returns once that many are
// connected and have stored the message. For 1, an earlier confirmation suffices while no keeper is connected or being
// dialed. If the topic may have no keeper, pass 0: the call then waits for one keeper or, if no responding keeper would
// accept the message, for a member without a log to deliver it. By default, such a member gets no message from more
// than 3 s before its join. Leaves confirm nothing.
// Such a member counts only if a subscriber has got the message, and never if the ticket marks a keeper.
//
// `timeout_ms` may be DTT_FOREVER. To wait for all of this node's new messages, use dtt_node_sync_report.
//
// Any thread. Returns DTT_OK, or:
// - DTT_TIMEOUT: too few confirmations came within `timeout_ms`. The message may still arrive, and the call can be
//   repeated. The error names each keeper that has declined the message, and why.
// - DTT_INVALID_ARGUMENT: `stores` exceeds 8, or this node has not published the message.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_confirm(dtt_topic_t *topic,
                               const uint8_t *author,
                               size_t author_len,
                               uint64_t session,
                               uint64_t number,
                               size_t stores,
                               uint64_t timeout_ms,
                               dtt_error_t **error);

// Lists the members that have a message, or whose programs were told of it, as far as they answer within some seconds. The message is
// named by its author (DTT_ID_LEN bytes), session and number. Free the list with dtt_members_free. Any thread. DTT_OK,
// DTT_CLOSED, DTT_INVALID_ARGUMENT (the author is no id, or the topic has protocol version 1), DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_holders(dtt_topic_t *topic,
                               const uint8_t *author,
                               size_t author_len,
                               uint64_t session,
                               uint64_t number,
                               dtt_members_t **out,
                               dtt_error_t **error);

// Creates a subscriber that reads the topic's log after a cursor, and then follows new messages.
//
// It returns at once. Pass the dtt_event_cursor of the last message that the program has handled, or 0 for the whole
// log. Read the events with dtt_events_recv, and free the queue with dtt_events_free.
//
// Each message comes once, and an author's messages come in order. They include this node's own, and those published
// while it was away, if a member still holds them. DTT_EVENT_HISTORY_END says that the node has caught up, and never
// comes while it is alone. Messages that the log has trimmed unread are reported as DTT_EVENT_MISSED or
// DTT_EVENT_LAGGED. A cursor that the log does not know gives DTT_EVENT_LAGGED, and then the whole log.
//
// Save the cursor after handling each message. A program that ends in between gets that message again. To have the log
// save it, use dtt_topic_commit. To stop at the end of the log, use dtt_topic_stored_after.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the topic has no log (`log.path`).
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_subscribe_after(dtt_topic_t *topic, uint64_t cursor, dtt_events_t **out, dtt_error_t **error);

// The place of the message of a DTT_EVENT_RECEIVED in the topic's log. A program that saves it goes on behind this message after a
// restart: dtt_topic_subscribe_after. 0 for other events, and for queues of dtt_topic_subscribe. Any thread.
uint64_t dtt_event_cursor(const dtt_event_t *event);

// Like dtt_topic_subscribe_after, but the queue ends behind what the log has now: receiving then returns DTT_CLOSED. It waits for no
// other member. Its events are DTT_EVENT_RECEIVED, DTT_EVENT_MISSED, and DTT_EVENT_LAGGED if the cursor is not one of this log or a part
// of the log cannot be read.
dtt_status_t dtt_topic_stored_after(dtt_topic_t *topic,
                                    uint64_t cursor,
                                    dtt_events_t **out,
                                    dtt_error_t **error);

// Like dtt_topic_stored_after, for a page of the log: its last `count` entries before a cursor, the oldest first. DTT_LAST_PAGE gives the
// last page. The cursor of a page's first message gives the page before it, which has no message at the beginning of the log.
dtt_status_t dtt_topic_stored_before(dtt_topic_t *topic,
                                     uint64_t cursor,
                                     uint64_t count,
                                     dtt_events_t **out,
                                     dtt_error_t **error);

// Saves a cursor in the log, as the position of the reader that the option `log.reader` names.
//
// It returns when the position is on disk. Call it with a message's dtt_event_cursor after handling that message. Each
// later queue of dtt_topic_subscribe begins after the position, also after a crash or a loss of power. A commit covers
// all earlier messages, so a fast reader can commit once for many.
//
// A lower cursor rewinds later subscribers, and 0 rewinds them to the start of the log. So do not commit an event that
// has the cursor 0, such as a message to the neighbors.
//
// Commits are saved in the order of their calls. While the node is suspended, the call waits until the node resumes, or until the
// reader's queue, the topic or the node closes.
//
// Any thread, also inside a callback. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the topic has no `log.reader`, or the cursor is not one of this log.
// - DTT_SYSTEM: the log cannot be written, as on a full disk.
// - DTT_CLOSED: the topic is closed, or closing has ended the wait on a suspended node.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_commit(dtt_topic_t *topic,
                              uint64_t cursor,
                              dtt_error_t **error);

// The cursor after which a new queue of `log.reader` would begin. A loop whose last message has this cursor need not subscribe again.
// It is 0 without that option, and if the argument is not a topic. Any thread.
uint64_t dtt_topic_last_commit(const dtt_topic_t *topic);

// Waits until all that is in the topic's log survives a loss of power. Any thread. DTT_OK, DTT_SYSTEM if the disk does not take it,
// DTT_INVALID_ARGUMENT if the topic has no log, DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_flush(dtt_topic_t *topic,
                             dtt_error_t **error);

// Writes a consistent copy of the log's file while the topic runs. The copy is a closed log with all topics of the file, and replaces the
// file at `path`, which is UTF-8. Any thread. DTT_OK, DTT_SYSTEM if the copy cannot be written, DTT_INVALID_ARGUMENT if the topic has no log
// or `path` is a log in use, DTT_CLOSED, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_backup(dtt_topic_t *topic,
                              const char *path,
                              dtt_error_t **error);

// Closes the topic, and deletes its messages and its values from the log's file. Other topics in the file stay, and so does what other
// members have: a later join fetches it again. It does not wait for the topic's callbacks; a dtt_topic_close after it does. Any thread.
// DTT_OK, DTT_SYSTEM, DTT_INVALID_ARGUMENT if the topic has no log, DTT_CLOSED if it is closed already, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_delete_log(dtt_topic_t *topic,
                                  dtt_error_t **error);

// Writes the cursor that precedes the last `count` messages of the topic's log, for dtt_topic_subscribe_after. Any thread. DTT_OK,
// DTT_INVALID_ARGUMENT if the topic has no log, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_cursor_before(const dtt_topic_t *topic,
                                     uint64_t count,
                                     uint64_t *cursor,
                                     dtt_error_t **error);

// Sets a key's retained value, which replaces the earlier one on every member. The `length` bytes are copied.
//
// It returns once the write is in this node's table. With a log, that works offline unless the node is suspended, and
// the write survives a crash of the process. Without a log, the first write waits until the node has caught up with
// another member. Unless `stores` is DTT_NO_STORES, the call also waits for keepers, as dtt_topic_confirm does.
// `timeout_ms` may be DTT_FOREVER. Members read the value with dtt_topic_watch or dtt_topic_values.
//
// A key has 1 to 255 bytes of UTF-8 without NUL, `+` or `#`, and a slash separates its levels. A write wins over every
// value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later, if the
// writers' clocks are right.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the key is invalid, or `stores` exceeds 8.
// - DTT_TOO_LARGE: the content exceeds 64 KiB.
// - DTT_TIMEOUT: `timeout_ms` has passed. dtt_error_is_written says whether the write has happened.
// - DTT_REFUSED: the table would exceed `values.size`, or the topic is managed and this node may not write.
// - DTT_SYSTEM: the log cannot be written, as on a full disk.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_set(dtt_topic_t *topic,
                           const char *key,
                           const uint8_t *data,
                           size_t length,
                           int32_t stores,
                           uint64_t timeout_ms,
                           dtt_error_t **error);

// Deletes a key's value on every member. It is a write like dtt_topic_set, with the same statuses.
dtt_status_t dtt_topic_delete(dtt_topic_t *topic,
                              const char *key,
                              int32_t stores,
                              uint64_t timeout_ms,
                              dtt_error_t **error);

// The value that this node has for a key now. It asks no other member. If the key has no value, the call returns DTT_OK and writes NULL.
// Free the value with dtt_value_free. Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT (the key, or a topic of protocol version 1),
// DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_get(const dtt_topic_t *topic,
                           const char *key,
                           dtt_value_t **out,
                           dtt_error_t **error);

// Catches up with the neighbors and the responding keepers, and lists the values whose keys match a filter. In a filter, `+` matches one
// level, and a final `#` zero or more. `timeout_ms` may be DTT_FOREVER. Free the list with dtt_values_free.
//
// Any thread. DTT_OK, DTT_TIMEOUT (also if no other member is there), DTT_REFUSED (those members have more values than this node has
// room for), and the statuses of dtt_topic_get.
dtt_status_t dtt_topic_values(dtt_topic_t *topic,
                              const char *filter,
                              uint64_t timeout_ms,
                              dtt_values_t **out,
                              dtt_error_t **error);

// Like dtt_topic_values, with what this node has now. It asks no other member, so it works offline. The statuses are those of
// dtt_topic_get.
dtt_status_t dtt_topic_local_values(const dtt_topic_t *topic,
                                    const char *filter,
                                    dtt_values_t **out,
                                    dtt_error_t **error);

// Follows the retained values whose keys match a filter.
//
// In a filter, `+` matches one level of a key, and a final `#` zero or more.
//
// The call returns at once. dtt_watch_next yields the values that this node has now, and then each change, this node's
// own too, until the topic closes. Free the watch with dtt_watch_free.
//
// dtt_value_is_replayed tells present values from changes. dtt_value_is_deleted marks a deletion. A slow reader skips
// intermediate values of a key, and always gets the latest. To wait until the node has the other members' values, use
// dtt_topic_values.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the filter is invalid, or `values.keys` excludes every key that it could match.
// - DTT_REFUSED: this node was removed from the managed topic.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_watch(dtt_topic_t *topic, const char *filter, dtt_watch_t **out, dtt_error_t **error);

// Waits for the next value, at most `timeout_ms` milliseconds, or without a limit if that is DTT_FOREVER. Free the value with
// dtt_value_free. An event loop calls this inside a dtt_call_t; freeing that loses no value. Several threads may call this at once.
// dtt_watch_close, dtt_topic_close and dtt_node_close wake them. DTT_OK, DTT_TIMEOUT, DTT_CLOSED (the watch has ended), DTT_NULL,
// DTT_BAD_HANDLE.
dtt_status_t dtt_watch_next(dtt_watch_t *watch,
                            uint64_t timeout_ms,
                            dtt_value_t **out,
                            dtt_error_t **error);

// Ends a watch, and drops the values in it. Calls that wait return DTT_CLOSED. Closing twice is fine. It never waits. Any thread. DTT_OK,
// DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_watch_close(dtt_watch_t *watch,
                             dtt_error_t **error);

// Frees a watch, and never waits. NULL is fine. Any thread. No other thread may be in a call with this watch.
void dtt_watch_free(dtt_watch_t *watch);

// The number of values in a list. 0 for NULL. Any thread.
size_t dtt_values_count(const dtt_values_t *values);

// The value at this place, from 0 on. It belongs to the list, and is valid as long as that. NULL after the last one. Any thread.
const dtt_value_t *dtt_values_get(const dtt_values_t *values,
                                  size_t index);

// Frees a list with its values. NULL is fine. Any thread, also in a forked child.
void dtt_values_free(dtt_values_t *values);

// The value's key, in UTF-8. It is never NULL, and valid as long as the value. Any thread.
const char *dtt_value_key(const dtt_value_t *value);

// The value's content. It is valid as long as the value. `length` may be NULL. If the content is empty or deleted, the length is 0, and
// the pointer may have any value. Any thread.
const uint8_t *dtt_value_data(const dtt_value_t *value,
                              size_t *length);

// Whether the key was deleted. Only a watch gives such a value. Any thread.
bool dtt_value_is_deleted(const dtt_value_t *value);

// Whether a watch gives it as a present value, and not as a change: this node had it when the watch began, or got it by its first catch-up
// with another member. False outside of a watch. Any thread.
bool dtt_value_is_replayed(const dtt_value_t *value);

// The member that wrote the value, as its signature proves: DTT_ID_LEN bytes that are valid as long as the value. NULL for NULL. Any
// thread.
const uint8_t *dtt_value_author(const dtt_value_t *value);

// When the value was written, by its author's clock, which may be wrong: unix time in milliseconds, in the year 9999 at most. Any thread.
uint64_t dtt_value_sent_at_ms(const dtt_value_t *value);

// Frees a value of dtt_topic_get or dtt_watch_next. NULL is fine. Any thread, also in a forked child.
void dtt_value_free(dtt_value_t *value);

// Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those messages to
// dtt_topic_save_piece.
//
// It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it goes at their
// pace. `timeout_ms` may be DTT_FOREVER. dtt_topic_unconfirmed shows the progress. Afterward, dtt_node_sync waits until a keeper has
// the file.
//
// After a kill or a timeout, call it again with the same file and note. If the node has kept its id, the call continues behind the last
// piece in the log. A file that a keeper has confirmed, or that dtt_node_sync has reported as lost, is sent anew. A topic sends one file
// at a time.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the topic has no log, the file cannot be opened or changes while it is read, the note is too long, or
//   `delivery.max_payload` is below the size of a piece.
// - DTT_SYSTEM: the file and the unconfirmed messages exceed three quarters of `log.size`, or every connected keeper has too small a
//   limit. Nothing was published then. The disk may also have failed.
// - DTT_TIMEOUT: the file is unfinished after `timeout_ms`.
// - DTT_REFUSED: the topic is managed, and this node may not write.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_send_file(dtt_topic_t *topic,
                                 const char *path,
                                 const uint8_t *note,
                                 size_t note_len,
                                 uint64_t timeout_ms,
                                 dtt_error_t **error);

// Saves a received piece of a file in a folder, and tells how far that file has come. `*out` is NULL if the event is no piece.
// Otherwise, free the result with dtt_file_free.
//
// It returns when the piece is on disk, so the event then counts as handled. Pieces may come in any order, and more than once. With the
// last piece, the file is verified, and dtt_file_path gives its path. The path comes again after a kill, and once for each time that the
// file is sent again.
//
// The folder is made if need be, and only one process may save into it. Incomplete files lie in its subfolder `.dtt-partial`, until they
// have got no piece for `log.keep`. A malformed piece, and a file that differs from its digest, give NULL and a warning in the log.
//
// Any thread, also inside a callback. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the topic has no log.
// - DTT_SYSTEM: the folder cannot be written, as on a full disk. The call can be repeated.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_save_piece(dtt_topic_t *topic,
                                  const dtt_event_t *event,
                                  const char *folder,
                                  dtt_file_t **out,
                                  dtt_error_t **error);

// dtt_topic_save_piece for a program that has freed the event, and has kept its dtt_event_author (DTT_ID_LEN bytes),
// dtt_event_is_signed and dtt_event_data. It can also return DTT_BAD_LENGTH.
dtt_status_t dtt_topic_save_piece_of(dtt_topic_t *topic,
                                     const uint8_t *author,
                                     size_t author_len,
                                     bool is_signed,
                                     const uint8_t *data,
                                     size_t length,
                                     const char *folder,
                                     dtt_file_t **out,
                                     dtt_error_t **error);

// What the sender has said of the file. Any member can say anything, so never use it as a path unchecked. It is valid as long as `file`.
// `length` may be NULL. An empty note has a length of 0, and its pointer may have any value. Any thread.
const uint8_t *dtt_file_note(const dtt_file_t *file,
                             size_t *length);

// The file's size in bytes. 0 for NULL. Any thread.
uint64_t dtt_file_size(const dtt_file_t *file);

// How many of the file's bytes are in the folder. 0 for NULL. Any thread.
uint64_t dtt_file_saved(const dtt_file_t *file);

// Where the file is, in UTF-8. It is valid as long as `file`. NULL unless the piece has made the file whole and verified, and for NULL.
// The name comes from the file's author and digest, and never from its note. Any thread.
const char *dtt_file_path(const dtt_file_t *file);

// Frees the result of dtt_topic_save_piece. The file on the disk stays. NULL is fine. Any thread, also in a forked child.
void dtt_file_free(dtt_file_t *file);

// Lists this node's messages and files that no keeper has stored yet: at most `limit`, the oldest first. Free the list with
// dtt_uploads_free.
//
// It asks no other member, so it works offline. With a log, it includes earlier runs. A file has one row, whose dtt_upload_stored grows
// while the file is uploaded. The newest file also stays listed while it is unfinished.
//
// A row also leaves the list when this node's own log trims it, so an empty list is no proof of delivery. For that, call dtt_node_sync.
// Without a log, a message that has left the node's memory has an empty note and the size 0.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the topic has protocol version 1.
// - DTT_SYSTEM: the log cannot be read.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_unconfirmed(dtt_topic_t *topic,
                                   size_t limit,
                                   dtt_uploads_t **out,
                                   dtt_error_t **error);

// The number of rows in a list. 0 for NULL. Any thread.
size_t dtt_uploads_count(const dtt_uploads_t *uploads);

// The row at this place, from 0 on. It is valid as long as the list. NULL after the last one. Any thread.
const dtt_upload_t *dtt_uploads_get(const dtt_uploads_t *uploads, size_t index);

// Frees a list with its rows. NULL is fine. Any thread, also in a forked child.
void dtt_uploads_free(dtt_uploads_t *uploads);

// The author of the message, or of the file's first piece: DTT_ID_LEN bytes that are valid as long as the row. With
// dtt_upload_session and dtt_upload_number, it makes up that message's id. NULL for NULL. Any thread.
const uint8_t *dtt_upload_author(const dtt_upload_t *upload);

// The session of the message, or of the file's first piece. 0 for NULL. Any thread.
uint64_t dtt_upload_session(const dtt_upload_t *upload);

// The number of the message, or of the file's first piece. 0 for NULL. Any thread.
uint64_t dtt_upload_number(const dtt_upload_t *upload);

// The file's note, or the message's first 256 bytes. It is valid as long as the row. `length` may be NULL. An empty note has a length
// of 0, and its pointer may have any value. Any thread.
const uint8_t *dtt_upload_note(const dtt_upload_t *upload,
                               size_t *length);

// The size of the file or message, in bytes. 0 for NULL. Any thread.
uint64_t dtt_upload_size(const dtt_upload_t *upload);

// How many of those bytes this node has published. It is less than the size only for a file that is unfinished. 0 for NULL. Any thread.
uint64_t dtt_upload_published(const dtt_upload_t *upload);

// How many of those bytes a keeper has acknowledged. It is 0 for a message, which is acknowledged as a whole, and for NULL. Any thread.
uint64_t dtt_upload_stored(const dtt_upload_t *upload);

// Lists the other members of a version 2 topic, neighbors or not, as they are now. Free the list with dtt_members_free.
//
// The first call asks the neighbors, who ask theirs, and takes 2 s at most. From then on, the topic follows who comes and goes, and
// its queues get DTT_EVENT_MEMBER_JOINED, DTT_EVENT_MEMBER_CHANGED and DTT_EVENT_MEMBER_LEFT. Who leaves is gone at once. Who is
// killed or cut off is gone within 15 s. Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1,
// DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_members(dtt_topic_t *topic,
                               dtt_members_t **out,
                               dtt_error_t **error);

// Takes an event queue of who comes, changes and goes, and of nothing else. It begins with DTT_EVENT_MEMBER_JOINED for each member that is
// there, however late it is taken, and turns on presence like dtt_topic_members. It never lags: a reader that falls behind gets the net
// change. Free the queue with dtt_events_free. Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1,
// DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_member_changes(dtt_topic_t *topic,
                                      dtt_events_t **out,
                                      dtt_error_t **error);

// Sets this node's name on the topic, which other members see: at most 64 bytes. Several members may have the same name. Any thread.
// DTT_OK, DTT_INVALID_ARGUMENT (it is too long, or the topic has protocol version 1), DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_set_nick(dtt_topic_t *topic,
                                const char *nick,
                                dtt_error_t **error);

// Sets what this node says of itself to the other members: `length` bytes, at most 1,024. Any thread. DTT_OK, DTT_INVALID_ARGUMENT
// (it is too long, or the topic has protocol version 1), DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_set_status(dtt_topic_t *topic,
                                  const uint8_t *status,
                                  size_t length,
                                  dtt_error_t **error);

// The number of members in a list. 0 for NULL. Any thread.
size_t dtt_members_count(const dtt_members_t *members);

// The member at this place, from 0 on. It is valid as long as the list. NULL after the last one. Any thread.
const dtt_member_t *dtt_members_get(const dtt_members_t *members, size_t index);

// Frees a list with its members. NULL is fine. Any thread, also in a forked child.
void dtt_members_free(dtt_members_t *members);

// The member's id: DTT_ID_LEN bytes that are valid as long as the member. NULL for NULL. Any thread.
const uint8_t *dtt_member_id(const dtt_member_t *member);

// The member's name for people, in UTF-8. It is never NULL, and valid as long as the member. Several members may have the same. It is
// an empty text if the member has set none. Any thread.
const char *dtt_member_nick(const dtt_member_t *member);

// What the member says of itself: dtt_topic_set_status. It is valid as long as the member. `length` may be NULL. An empty status has
// a length of 0, and its pointer may have any value. Any thread.
const uint8_t *dtt_member_status(const dtt_member_t *member,
                                 size_t *length);

// When the member joined, by its own clock: unix time in milliseconds. 0 if the member has not told it yet. Any thread.
uint64_t dtt_member_since_ms(const dtt_member_t *member);

// Sends a request to one member, and waits for its response. Nobody else can read either. `member` is its id, of
// DTT_ID_LEN bytes.
//
// The member answers with a handler (dtt_topic_serve), and need not be a neighbor. If any member with a handler
// will do, use dtt_topic_request_any. `timeout_ms` may be DTT_FOREVER. Read the response with dtt_answer_data, and
// free it with dtt_answer_free.
//
// A request is sent at most once. After DTT_TIMEOUT, DTT_LOST or DTT_CLOSED, the handler may have acted. After
// DTT_NOT_A_MEMBER, DTT_UNSUPPORTED or DTT_MEMBER_BUSY, it has not.
//
// Any thread. Returns DTT_OK, or:
// - DTT_REFUSED: the handler has refused or failed, or the request or response exceeds the member's limit.
// - DTT_NOT_A_MEMBER: the member has left, or cannot be reached.
// - DTT_UNSUPPORTED: the member has no handler, or is closing the topic.
// - DTT_MEMBER_BUSY: the handler has declined, or too many requests are open.
// - DTT_LOST: the connection or the member's topic closed before the response.
// - DTT_TIMEOUT: no response came within `timeout_ms`.
// - DTT_TOO_LARGE: the request, or the response of a member with a higher limit, exceeds dtt_topic_max_message_size.
// - DTT_INVALID_ARGUMENT: the id is invalid, or is this node's own.
// - DTT_CLOSED: the topic is closed, or closes meanwhile.
// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_request(dtt_topic_t *topic,
                               const uint8_t *member,
                               size_t member_len,
                               const uint8_t *data,
                               size_t length,
                               uint64_t timeout_ms,
                               dtt_answer_t **out,
                               dtt_error_t **error);

// Like dtt_topic_request, to any other member that has a handler. dtt_answer_member tells which one answered. Calls are spread over the
// members, and at most one handler acts on each: a call moves on only from a member that is busy, has no handler or cannot be reached.
//
// It waits for a member that accepts the request. If `timeout_ms` ends during that wait, no handler has acted, and the status is
// DTT_MEMBER_BUSY, DTT_NOT_A_MEMBER or DTT_UNSUPPORTED. Any thread. The statuses are those of dtt_topic_request.
dtt_status_t dtt_topic_request_any(dtt_topic_t *topic,
                                   const uint8_t *data,
                                   size_t length,
                                   uint64_t timeout_ms,
                                   dtt_answer_t **out,
                                   dtt_error_t **error);

// dtt_topic_request_any with options. Unless `nick` is NULL, only members with this nick are asked; any member can take any nick.
//
// `wait_ms` limits the search for a member separately: each member that is asked then gets all of `timeout_ms`. With 0, each member is
// asked at most once. With DTT_WAIT_WITHIN_TIMEOUT, `timeout_ms` limits the whole call. This can also return DTT_BAD_UTF8.
dtt_status_t dtt_topic_request_any_with(dtt_topic_t *topic,
                                        const uint8_t *data,
                                        size_t length,
                                        uint64_t timeout_ms,
                                        const char *nick,
                                        uint64_t wait_ms,
                                        dtt_answer_t **out,
                                        dtt_error_t **error);

// The member that answered: DTT_ID_LEN bytes that are valid as long as the answer. NULL for NULL. Any thread.
const uint8_t *dtt_answer_member(const dtt_answer_t *answer);

// The bytes of an answer. They are valid as long as the answer. `length` may be NULL. An empty answer has a length of 0, and its
// pointer may have any value. Any thread.
const uint8_t *dtt_answer_data(const dtt_answer_t *answer,
                               size_t *length);

// Frees an answer. NULL is fine. Any thread, also in a forked child.
void dtt_answer_free(dtt_answer_t *answer);

// Makes the library call a function for each request of another member, until the program frees the resulting handle.
//
// It returns at once. To end the handler and leave the topic open, call dtt_request_handler_free, and then dtt_callbacks_wait. The
// handle does not keep the topic open. The handler also ends when the topic closes, or when another callback or queue takes the
// topic's requests. The handle has to be freed in those cases too.
//
// The library calls `destructor` (which may be NULL) with `userdata` exactly once: when the handler has ended, and every call has
// returned. If this function fails, it does not call the destructor. The limits are those of dtt_topic_on_request.
//
// Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_serve(dtt_topic_t *topic,
                             dtt_request_callback_t callback,
                             void *userdata,
                             dtt_destructor_t destructor,
                             dtt_request_handler_t **out,
                             dtt_error_t **error);

// Ends a handler and frees its handle, and never waits. The handler gets no further request. Calls that have begun may still run, and
// their answers still count: dtt_callbacks_wait waits for those calls. A request that was about to reach the handler gets DTT_MEMBER_BUSY.
// Until the topic has another handler, members that ask get DTT_UNSUPPORTED after a second. NULL is fine. Any thread, also inside the
// handler.
void dtt_request_handler_free(dtt_request_handler_t *handler);

// Makes the library call a function for each request of another member of a version 2 topic, from now on. This does not keep the topic
// open. Another callback replaces the present one, for all handles of the topic. Without one, members that ask get DTT_UNSUPPORTED
// after a second. If `userdata` may have to be freed while the topic is still open, use dtt_topic_serve instead.
//
// The library calls `destructor` (which may be NULL) with `userdata` exactly once: when the topic is closed or has another callback,
// and every call has returned. If this function fails, it does not call the destructor. When dtt_topic_close or dtt_node_close has
// returned DTT_OK outside of a callback, no call runs and none will begin.
//
// At most 64 requests of one member and 512 in all wait for an answer at once, and have at most 8 and 32 times the bytes of
// dtt_topic_max_message_size. Members that ask for more get DTT_MEMBER_BUSY. A request counts until it is answered or refused, or its
// member gives up. The same status limits the requests that the program works on, also abandoned ones, to 256 of one member and 1,024
// in all. These count until their callback has returned and they are answered, refused or freed.
//
// Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_on_request(dtt_topic_t *topic,
                                  dtt_request_callback_t callback,
                                  void *userdata,
                                  dtt_destructor_t destructor,
                                  dtt_error_t **error);

// Takes the requests of other members from now on, without a callback. It replaces a callback of dtt_topic_on_request or an earlier
// queue, and the same limits apply. Free the queue with dtt_requests_free. Any thread. DTT_OK, DTT_INVALID_ARGUMENT on a topic of protocol
// version 1, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_topic_requests(dtt_topic_t *topic,
                                dtt_requests_t **out,
                                dtt_error_t **error);

// Waits for the next request, at most `timeout_ms` milliseconds, or without a limit if that is DTT_FOREVER. Answer or refuse the request,
// and free it with dtt_request_free. An event loop calls this inside a dtt_call_t; freeing that loses no request. Several threads may call
// this at once. DTT_OK, DTT_TIMEOUT, DTT_CLOSED (the topic is closed, or its requests go elsewhere), DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_requests_next(dtt_requests_t *requests,
                               uint64_t timeout_ms,
                               dtt_request_t **out,
                               dtt_error_t **error);

// Frees a queue of requests, and never waits. From then on, members that ask get DTT_UNSUPPORTED. Requests that the program has taken
// stay valid. NULL is fine. Any thread. No other thread may be in a call with this queue.
void dtt_requests_free(dtt_requests_t *requests);

// The member that asks: DTT_ID_LEN bytes that are valid as long as the request. Its connection proves the id. NULL for NULL. Any
// thread.
const uint8_t *dtt_request_author(const dtt_request_t *request);

// What the member asks. It is valid as long as the request. `length` may be NULL. An empty request has a length of 0, and its pointer
// may have any value. Any thread.
const uint8_t *dtt_request_data(const dtt_request_t *request,
                                size_t *length);

// Whether an answer still goes somewhere: the request was not answered, and the member waits. Any thread.
bool dtt_request_is_open(const dtt_request_t *request);

// Answers a request with `length` bytes, which are copied: at most dtt_topic_max_message_size. It never waits. Free the request
// afterwards. Any thread. DTT_OK, DTT_TOO_LARGE, DTT_CLOSED (it was answered or refused before, or the member no longer waits),
// DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_request_answer(dtt_request_t *request,
                                const uint8_t *data,
                                size_t length,
                                dtt_error_t **error);

// Refuses a request. The member gets DTT_REFUSED, and a message with the first 1,024 bytes of this text. It never waits. Free the
// request afterwards. Any thread. DTT_OK, DTT_CLOSED (see dtt_request_answer), DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE.
dtt_status_t dtt_request_refuse(dtt_request_t *request,
                                const char *text,
                                dtt_error_t **error);

// Declines a request on which the program has not acted. The member gets DTT_MEMBER_BUSY, and dtt_topic_request_any tries another
// member. It never waits. Free the request afterwards. Any thread. DTT_OK, DTT_CLOSED (see dtt_request_answer), DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_request_refuse_as_busy(dtt_request_t *request,
                                        dtt_error_t **error);

// Frees a request. If nobody has answered it, this refuses it. NULL is fine. Any thread.
void dtt_request_free(dtt_request_t *request);

// The ticket of a new managed topic, which only the node with the id `owner` and those that it admits can join. Each needs a secret key of
// its own, and `log.path` or `state_dir`; the owner needs `log.path`. Free it with dtt_string_free.
dtt_status_t dtt_ticket_managed(const uint8_t *owner,
                                size_t owner_len,
                                char **out,
                                dtt_error_t **error);

// Creates an invitation: a ticket that admits one key to a managed topic, with a dtt_role_t. Free it with
// dtt_string_free.
//
// It returns once the owner has stored the invitation. Send it to the guest privately, since it contains the topic's
// secret. The guest passes it to dtt_node_join_ticket while the owner is online. dtt_topic_cancel_invitation revokes
// an unused invitation.
//
// The owner's clock decides when the invitation expires. Only the owner and admins may invite, manage invitations,
// grant, remove others or collect, and those calls fail in the same ways.
//
// Any thread. Returns DTT_OK, or:
// - DTT_INVALID_ARGUMENT: the topic is not managed, the role is invalid, or `expires_ms` is not between 1 s and 365
//   days.
// - DTT_REFUSED: this node is neither the owner nor an admin, or the owner denies it, as when 1,024 invitations are
//   open.
// - DTT_NOT_A_MEMBER: the owner cannot be reached.
// - DTT_LOST: the owner's answer did not arrive. Repeating the call is safe.
// - DTT_SYSTEM: the owner's disk is full.
// - DTT_CLOSED: the topic is closed.
// - DTT_NULL, DTT_BAD_HANDLE: an argument is unusable.
dtt_status_t dtt_topic_invite(dtt_topic_t *topic, int32_t role, uint64_t expires_ms, char **out, dtt_error_t **error);

// Like dtt_topic_invite, and the guest gets a name of at most 64 bytes, without control characters: see dtt_topic_names.
dtt_status_t dtt_topic_invite_named(dtt_topic_t *topic,
                                    int32_t role,
                                    uint64_t expires_ms,
                                    const char *name,
                                    char **out,
                                    dtt_error_t **error);

// Revokes an invitation. Fails if it has been used.
dtt_status_t dtt_topic_cancel_invitation(dtt_topic_t *topic, const char *ticket, dtt_error_t **error);

// Admits `count` keys of DTT_ID_LEN bytes each, at most 256, or raises their role. They join by the topic's ticket.
dtt_status_t dtt_topic_grant(dtt_topic_t *topic, const uint8_t *ids, size_t count, int32_t role, dtt_error_t **error);

// Like dtt_topic_grant, and each key gets a name as in dtt_topic_invite_named. An empty name deletes the present one.
dtt_status_t dtt_topic_grant_named(dtt_topic_t *topic,
                                   const uint8_t *ids,
                                   size_t count,
                                   int32_t role,
                                   const char *name,
                                   dtt_error_t **error);

// Removes a key for good. Nothing that this node publishes afterward reaches it. A member leaves by removing its own key.
dtt_status_t dtt_topic_remove(dtt_topic_t *topic,
                              const uint8_t *id,
                              size_t id_len,
                              dtt_error_t **error);

// Removes a key whose holder may be hostile. Of its messages, only those in the owner's log stay valid.
dtt_status_t dtt_topic_remove_stolen(dtt_topic_t *topic, const uint8_t *id, size_t id_len, dtt_error_t **error);

// The access list, with the owner first: up to `capacity` ids of DTT_ID_LEN bytes each, and as many dtt_role_t of one byte. `count` gets
// the length of the whole list. `has_conflict` gets 1 while the owner has yet to merge lists that contradict each other.
//
// When this node learns that it was removed, the topic closes, and this gives DTT_REFUSED.
dtt_status_t dtt_topic_access(const dtt_topic_t *topic,
                              uint8_t *ids,
                              uint8_t *roles,
                              size_t capacity,
                              size_t *count,
                              uint64_t *version,
                              int *has_conflict,
                              dtt_error_t **error);

// Waits for an access list with a higher version. Gives DTT_TIMEOUT, DTT_CLOSED, or DTT_REFUSED once this node was removed.
dtt_status_t dtt_topic_wait_access(dtt_topic_t *topic,
                                   uint64_t version,
                                   uint64_t timeout_ms,
                                   dtt_error_t **error);

// Asks the owner for the invitations that can still be used. Free the list with dtt_invitations_free. It fails like dtt_topic_invite.
dtt_status_t dtt_topic_invitations(dtt_topic_t *topic,
                                   dtt_invitations_t **out,
                                   dtt_error_t **error);

// Like dtt_topic_cancel_invitation, by the text of dtt_invitation_handle.
dtt_status_t dtt_topic_cancel_invitation_by_handle(dtt_topic_t *topic, const char *handle, dtt_error_t **error);

// The number of invitations in a list. 0 for NULL. Any thread.
size_t dtt_invitations_count(const dtt_invitations_t *invitations);

// The invitation at this place, from 0 on. NULL after the last one. Any thread.
const dtt_invitation_t *dtt_invitations_get(const dtt_invitations_t *invitations, size_t index);

// Frees a list with its invitations. NULL is fine. Any thread, also in a forked child.
void dtt_invitations_free(dtt_invitations_t *invitations);

// 16 hexadecimal digits for dtt_topic_cancel_invitation_by_handle. They are no secret, and admit nobody. Never NULL. Any thread.
const char *dtt_invitation_handle(const dtt_invitation_t *invitation);

// The dtt_role_t that its guest gets. DTT_ROLE_REMOVED for NULL. Any thread.
int32_t dtt_invitation_role(const dtt_invitation_t *invitation);

// The name that its guest gets, in UTF-8, or an empty text. Never NULL. Any thread.
const char *dtt_invitation_name(const dtt_invitation_t *invitation);

// The admin that has made it: DTT_ID_LEN bytes. NULL for NULL. Any thread.
const uint8_t *dtt_invitation_issuer(const dtt_invitation_t *invitation);

// The milliseconds until it expires, as of the time of the list. Any thread.
uint64_t dtt_invitation_expires_in_ms(const dtt_invitation_t *invitation);

// Lists the names that admins have given to keys, removed ones included. Several keys may have the same name. It asks no other member, and
// fails like dtt_topic_access. Free the list with dtt_names_free.
dtt_status_t dtt_topic_names(const dtt_topic_t *topic,
                             dtt_names_t **out,
                             dtt_error_t **error);

// The number of keys in a list. 0 for NULL. Any thread.
size_t dtt_names_count(const dtt_names_t *names);

// The key at this place, from 0 on: DTT_ID_LEN bytes that are valid as long as the list. NULL after the last one. Any thread.
const uint8_t *dtt_names_id(const dtt_names_t *names,
                            size_t index);

// The name of the key at this place, in UTF-8. It is valid as long as the list. NULL after the last one. Any thread.
const char *dtt_names_name(const dtt_names_t *names, size_t index);

// Frees a list of names. NULL is fine. Any thread, also in a forked child.
void dtt_names_free(dtt_names_t *names);

// Removes another key as dtt_topic_remove does, and keeps the messages that a dtt_kept_history_t names. Then it waits up to `timeout_ms`,
// which may be DTT_FOREVER, until the owner has collected them. If the key was removed before, it starts no collection. Free the report
// with dtt_removal_free.
dtt_status_t dtt_topic_remove_with(dtt_topic_t *topic,
                                   const uint8_t *id,
                                   size_t id_len,
                                   int32_t history,
                                   uint64_t timeout_ms,
                                   dtt_removal_t **out,
                                   dtt_error_t **error);

// Has the owner collect a removed key's messages again, from `count` keepers of DTT_ID_LEN bytes each, at most 8. Without any, it asks the
// advertised ones. Whatever these keepers hold of that key becomes valid. It takes up to 30 s. Free the report with dtt_removal_free.
dtt_status_t dtt_topic_collect_history(dtt_topic_t *topic,
                                       const uint8_t *id,
                                       size_t id_len,
                                       const uint8_t *keepers,
                                       size_t count,
                                       dtt_removal_t **out,
                                       dtt_error_t **error);

// How many of the key's messages and values stay valid. Any thread.
uint64_t dtt_removal_kept(const dtt_removal_t *removal);

// Whether the owner has yet to finish collecting. It goes on by itself, also after a restart. Any thread.
bool dtt_removal_is_pending(const dtt_removal_t *removal);

// A keeper that did not answer, from 0 on: DTT_ID_LEN bytes that are valid as long as the report. NULL after the last one. Messages that
// only these keepers hold are void until dtt_topic_collect_history reaches them. Any thread.
const uint8_t *dtt_removal_unanswered(const dtt_removal_t *removal,
                                      size_t index);

// Frees a report. NULL is fine. Any thread, also in a forked child.
void dtt_removal_free(dtt_removal_t *removal);

// The default rotation, which a rotation of your own can use. Writes 32 bytes to `seed`. Any thread, also inside a
// rotation. DTT_OK, DTT_NULL, DTT_BAD_LENGTH.
dtt_status_t dtt_rotation_default(const uint8_t *topic_id,
                                  size_t topic_id_len,
                                  uint64_t unix_minute,
                                  const uint8_t *secret_hash,
                                  size_t secret_hash_len,
                                  uint8_t *seed,
                                  dtt_error_t **error);

// Makes a schedule without any change: the topic's own secret counts. Free it with dtt_schedule_free. Any thread. DTT_OK, DTT_NULL.
dtt_status_t dtt_schedule_new(dtt_schedule_t **out,
                              dtt_error_t **error);

// From the unix time `from_ms` on, members need this secret: `secret_len` bytes. It counts from the first half hour that begins then
// or later. `begins_ms` gets that time.
//
// All members make the same changes, in time. Whoever lacks one is no member from then on: it finds nobody, and the others let it go
// within a quarter of an hour. A program that starts again makes all changes before it joins, those of the past as well. While the
// topic is joined, a change has to be so early that no member has computed a key for its time: an hour is enough. Otherwise this
// returns DTT_INVALID_ARGUMENT. The call takes some tens of milliseconds. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL,
// DTT_BAD_LENGTH, DTT_BAD_HANDLE.
dtt_status_t dtt_schedule_change(dtt_schedule_t *schedule,
                                 uint64_t from_ms,
                                 const uint8_t *secret,
                                 size_t secret_len,
                                 uint64_t *begins_ms,
                                 dtt_error_t **error);

// Sets a schedule as the secret rotation of topics that are joined with these options. They keep what they need of it, so it can be
// freed. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_join_options_set_schedule(dtt_join_options_t *options,
                                           const dtt_schedule_t *schedule,
                                           dtt_error_t **error);

// Frees a schedule. Topics that use it go on. NULL is fine. Any thread.
void dtt_schedule_free(dtt_schedule_t *schedule);

// Makes a dtt_call_t. Free it with dtt_call_free. Any thread. DTT_OK, DTT_NULL.
dtt_status_t dtt_call_new(dtt_call_t **out, dtt_error_t **error);

// Makes functions on this thread return DTT_EMPTY instead of waiting, until the thread calls this with NULL. Any thread. DTT_OK,
// DTT_BAD_HANDLE.
dtt_status_t dtt_call_enter(dtt_call_t *call,
                            dtt_error_t **error);

#if !defined(_WIN32)
// A descriptor that is readable when a function that has returned DTT_EMPTY should be called again. Sometimes that is too early, and
// it returns DTT_EMPTY once more. It is not readable while no call is pending.
//
// Otherwise like dtt_events_fd: the descriptor belongs to the dtt_call_t, and each call returns the
// same one. Any thread. DTT_OK, DTT_SYSTEM (no descriptor is left), DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_call_fd(dtt_call_t *call,
                         int *out,
                         dtt_error_t **error);
#endif

// Makes the library call a function whenever the descriptor of dtt_call_fd would become readable. It needs no descriptor, and replaces an
// earlier callback. If a function has returned DTT_EMPTY before this call, call it once more before you wait for the callback.
//
// The callback may still run while dtt_call_free returns. The library calls `destructor` (which may be NULL) with `userdata` exactly once,
// after the last call. If this function fails, it does not call the destructor. Any thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_call_set_callback(dtt_call_t *call,
                                   dtt_call_callback_t callback,
                                   void *userdata,
                                   dtt_destructor_t destructor,
                                   dtt_error_t **error);

// Frees a dtt_call_t, and ends what has begun with it and is not done. A thread that has entered it leaves it. It never waits. NULL is
// fine. Any thread.
void dtt_call_free(dtt_call_t *call);

// Waits until the callbacks that this thread has ended, and their destructors, have returned. Call this function before you free
// what such a callback uses, or unload its code.
//
// A thread ends:
// - a topic's request handlers and its rotation, by freeing the last handle, queue or watch that keeps the topic open. Options of a join
//   keep their callbacks until they are freed too. This function does not wait for the topic to close.
// - a handler of dtt_topic_serve, by freeing that handler's handle.
// - the present and the replaced callbacks of a dtt_call_t, by freeing that handle.
// - the callbacks whose last holder was a join or a sync of a dtt_call_t, by freeing that handle. This function then also waits until the
//   library has stopped the handle's pending call.
// - the log's callback, by replacing it.
//
// For the callback of a queue, use dtt_events_close. Inside any callback or destructor, this function does not wait.
// `timeout_ms` may be DTT_FOREVER. Any thread. DTT_OK, DTT_TIMEOUT (a callback is still in use, and later calls do not wait for it).
dtt_status_t dtt_callbacks_wait(uint64_t timeout_ms,
                                dtt_error_t **error);

// Returns a mark for dtt_callbacks_wait_since. A mark has a meaning only on the thread that took it, and needs no freeing. Any thread.
uint64_t dtt_callbacks_mark(void);

// Like dtt_callbacks_wait, but only for the callbacks that this thread has ended since dtt_callbacks_mark returned `mark`. Earlier ones are
// left to a later dtt_callbacks_wait. The destructors of dtt.hpp use this function, so that each waits only for its own callbacks.
//
// Any thread. DTT_OK, DTT_TIMEOUT.
dtt_status_t dtt_callbacks_wait_since(uint64_t mark,
                                      uint64_t timeout_ms,
                                      dtt_error_t **error);

// Writes the id of the topic with this name to `id`: DTT_ID_LEN bytes. The name may have any bytes, or none. Any
// thread. DTT_OK, DTT_NULL.
dtt_status_t dtt_topic_id_of_name(const uint8_t *name, size_t name_len, uint8_t *id, dtt_error_t **error);

// An id as 64 lower-case hexadecimal digits. Free the text with dtt_string_free. Any thread. DTT_OK, DTT_NULL,
// DTT_BAD_LENGTH.
dtt_status_t dtt_id_to_hex(const uint8_t *id, size_t id_len, char **out, dtt_error_t **error);

// Reads an id from its 64 hexadecimal digits, in either case, and writes it to `id`: DTT_ID_LEN bytes. dtt_node_id_check tells whether it
// can be a node's. Any thread. DTT_OK, DTT_INVALID_ARGUMENT, DTT_NULL, DTT_BAD_UTF8.
dtt_status_t dtt_id_from_hex(const char *text,
                             uint8_t *id,
                             dtt_error_t **error);

// Writes a new secret key for a node to `key`: DTT_KEY_LEN random bytes from the system. Any thread. DTT_OK, DTT_NULL,
// DTT_SYSTEM (the system has no random bytes).
dtt_status_t dtt_secret_key_generate(uint8_t *key, dtt_error_t **error);

// Writes the id of the node with this secret key to `id`: DTT_ID_LEN bytes. Any thread. DTT_OK, DTT_NULL,
// DTT_BAD_LENGTH.
dtt_status_t dtt_secret_key_id(const uint8_t *key, size_t key_len, uint8_t *id, dtt_error_t **error);

// Whether these bytes can be a node's id. Any thread. DTT_OK, DTT_NULL, DTT_BAD_LENGTH, DTT_INVALID_ARGUMENT.
dtt_status_t dtt_node_id_check(const uint8_t *id, size_t id_len, dtt_error_t **error);

// The present minute: unix time / 60. Any thread.
uint64_t dtt_unix_minute(void);

// Where the DHT has the records of a topic of protocol version 1 for one minute. They are a mutable item of BEP 44.
// This writes the item's public key (32 bytes), its salt (32 bytes) and its target (DTT_TARGET_LEN bytes). Each of the
// three may be NULL. Any thread. DTT_OK, DTT_NULL, DTT_BAD_LENGTH.
dtt_status_t dtt_topic_slot(const uint8_t *topic_id,
                            size_t topic_id_len,
                            uint64_t unix_minute,
                            uint8_t *public_key,
                            uint8_t *salt,
                            uint8_t *target,
                            dtt_error_t **error);

// Frees a text that the library returned as `char *`. NULL is fine. Any thread.
void dtt_string_free(char *text);

// Makes the library call a function for each log line up to `level` (one of dtt_log_level_t). It applies to the whole
// process and replaces the present function. The library's own lines come at any level, those of the libraries below
// it only as errors and warnings. DTT_LOG_OFF or a NULL `callback` ends the log.
//
// When the callback was replaced and its last call has returned, the library calls `destructor` (which may be NULL)
// with `userdata`, exactly once. If this function fails, it does not call the destructor. Any thread, but not inside a
// log callback. DTT_OK, DTT_UNKNOWN_OPTION, DTT_BUSY (the process has another subscriber of Rust's `tracing`).
dtt_status_t dtt_log_set_callback(int32_t level,
                                  dtt_log_callback_t callback,
                                  void *userdata,
                                  dtt_destructor_t destructor,
                                  dtt_error_t **error);

// Reports that a function of the program has failed, as a wrapper in another language does with the exception of a request
// handler. The library logs the text as a warning, or writes it to standard error if no log callback takes warnings. Any thread, but
// not inside the log callback. DTT_OK, DTT_NULL.
dtt_status_t dtt_log_failure(const char *text,
                             dtt_error_t **error);

// Starts a testnet of `nodes` nodes: 2 to 256, or 0 for 16. The call takes about a second. Free the testnet with
// dtt_testnet_free. Any thread. DTT_OK, DTT_NULL, DTT_INVALID_ARGUMENT, DTT_BIND, DTT_SYSTEM.
dtt_status_t dtt_testnet_new(size_t nodes, dtt_testnet_t **out, dtt_error_t **error);

// The addresses of its nodes for other processes, with commas between them. The text is valid until the testnet is
// freed. NULL if the argument is not a testnet. Any thread.
const char *dtt_testnet_bootstrap(const dtt_testnet_t *testnet);

// Options for a node that uses this testnet and never reaches beyond this machine. Free them with dtt_config_free. Any
// thread. DTT_OK, DTT_NULL, DTT_BAD_HANDLE.
dtt_status_t dtt_testnet_config(const dtt_testnet_t *testnet, dtt_config_t **out, dtt_error_t **error);

// Ends a testnet. NULL is fine. Any thread.
void dtt_testnet_free(dtt_testnet_t *testnet);

// The version of the library that runs, "0.1.0" for example. The text is static. Any thread.
const char *dtt_version(void);

// The version of the library that runs, as a number like DTT_VERSION_NUMBER. Any thread.
uint32_t dtt_version_number(void);

// The version of the ABI of the library that runs, as a number like DTT_ABI_VERSION. Any thread.
uint32_t dtt_abi_version(void);

// Panics inside the library on purpose, so that programs and bindings can test how they treat DTT_PANIC. It changes
// nothing. Any thread. It always returns DTT_PANIC, with the text "on purpose".
dtt_status_t dtt_debug_panic(dtt_error_t **error);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* DTT_H */
