//! Requests to one member, and those of other members.

use std::{
    ffi::{c_char, c_void},
    mem,
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{EndpointId, HandlerPermit, Request, parse};
use dtt_embed::{
    Answerer, Foreign, RequestQueue, Unpoisoned, ending::Registration, request_any_options, signals::Mask,
};

use super::{
    call,
    entry::{Fault, Outcome, entry, peek, release, view},
    error::dtt_error_t,
    handle::{self, Opaque, Out, Userdata, dtt_destructor_t},
    ids::DTT_ID_LEN,
    status::dtt_status_t::{self, *},
    topic::{dtt_topic_t, payload},
};

/// What a member answered: dtt_topic_request, dtt_topic_request_any. Any thread may read it.
pub struct dtt_answer_t {
    member: EndpointId,
    content: Vec<u8>,
}

impl Opaque for dtt_answer_t {
    const NAME: &'static str = "dtt_answer_t";
}

/// A request of another member, which belongs to the program. Any thread may answer it, at any time. It does not keep the topic open.
pub struct dtt_request_t {
    request: Request,
    /// The most bytes of an answer.
    limit: usize,
    /// The program may work on the request after its callback has returned.
    running: Mutex<Option<Arc<HandlerPermit>>>,
}

impl dtt_request_t {
    /// The request, for its last use: the program no longer works on it.
    fn finish(&self) -> &Request {
        self.running.lock().unpoisoned().take();
        &self.request
    }
}

impl Opaque for dtt_request_t {
    const NAME: &'static str = "dtt_request_t";
}

/// The requests of a topic's members, for a program that takes them on its own threads: dtt_topic_requests. It does not keep the topic open.
pub struct dtt_requests_t {
    queue: Arc<RequestQueue>,
    /// The most bytes of an answer.
    limit: usize,
}

impl Opaque for dtt_requests_t {
    const NAME: &'static str = "dtt_requests_t";
}

impl Drop for dtt_requests_t {
    fn drop(&mut self) {
        // A pending dtt_call_t may still hold the queue.
        self.queue.discard();
    }
}

/// A callback that answers a topic's requests until this handle is freed: dtt_topic_serve. It does not keep the topic open.
pub struct dtt_request_handler_t(Registration);

impl Opaque for dtt_request_handler_t {
    const NAME: &'static str = "dtt_request_handler_t";
}

impl Drop for dtt_request_handler_t {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// The library calls this function for each request of another member. The request belongs to the program: answer it with
/// dtt_request_answer or dtt_request_refuse, here or later on any thread, and free it with dtt_request_free. Several calls run at once,
/// and none waits for another. It may block, and may call any dtt function, also those that close and free. It must not throw.
pub type dtt_request_callback_t = Option<extern "C" fn(userdata: *mut c_void, request: *mut dtt_request_t)>;

/// A callback that is not NULL.
#[derive(Clone)]
pub(super) struct Handler {
    function: extern "C" fn(*mut c_void, *mut dtt_request_t),
    userdata: Arc<Foreign<Userdata>>,
}

impl Handler {
    /// If this fails, the destructor is not called.
    pub(super) fn new(
        callback: dtt_request_callback_t,
        userdata: *mut c_void,
        destructor: dtt_destructor_t,
    ) -> Outcome<Self> {
        let function = callback.ok_or_else(|| Fault::new(DTT_NULL, "callback: it is NULL"))?;
        Ok(Self { function, userdata: Arc::new(Userdata::new(userdata, destructor).into_foreign()) })
    }

    /// Answers the requests of this topic from now on, at most until the topic's last holder is freed.
    pub(super) fn serve(&self, topic: &dtt_topic_t) -> Outcome<Arc<Registration>> {
        let answerer = Function { handler: self.clone(), limit: topic.topic.max_message_size() };
        let registration = Arc::new(topic.listeners.answer_requests(&topic.topic, answerer)??);
        topic.usage.keep(registration.clone());
        Ok(registration)
    }

    /// Like [`Self::serve`], for a handler that nothing else has. If this fails, the destructor is not called.
    fn serve_only(self, topic: &dtt_topic_t) -> Outcome<Arc<Registration>> {
        let begun = self.serve(topic);
        if begun.is_err() {
            // The answerer is gone, so this is the last reference, and the destructor must not run.
            if let Some(userdata) = Arc::into_inner(self.userdata) {
                mem::forget(userdata);
            }
        }
        begun
    }
}

/// The handler of one topic.
struct Function {
    handler: Handler,
    limit: usize,
}

impl Answerer for Function {
    fn answer(&self, request: Request, running: Arc<HandlerPermit>) {
        let request = dtt_request_t { request, limit: self.limit, running: Mutex::new(Some(running)) };
        if let Some(userdata) = self.handler.userdata.get() {
            (self.handler.function)(userdata.pointer(), handle::into_pointer(request));
        }
    }

    fn mask(&self) -> Mask {
        self.handler.userdata.mask()
    }
}

/// Sends a request to one member, and waits for its response. Nobody else can read either. `member` is its id, of
/// DTT_ID_LEN bytes.
///
/// The member answers with a handler (dtt_topic_serve), and need not be a neighbor. If any member with a handler
/// will do, use dtt_topic_request_any. `timeout_ms` may be DTT_FOREVER. Read the response with dtt_answer_data, and
/// free it with dtt_answer_free.
///
/// A request is sent at most once. After DTT_TIMEOUT, DTT_LOST or DTT_CLOSED, the handler may have acted. After
/// DTT_NOT_A_MEMBER, DTT_UNSUPPORTED or DTT_MEMBER_BUSY, it has not.
///
/// Any thread. Returns DTT_OK, or:
/// - DTT_REFUSED: the handler has refused or failed, or the request or response exceeds the member's limit.
/// - DTT_NOT_A_MEMBER: the member has left, or cannot be reached.
/// - DTT_UNSUPPORTED: the member has no handler, or is closing the topic.
/// - DTT_MEMBER_BUSY: the handler has declined, or too many requests are open.
/// - DTT_LOST: the connection or the member's topic closed before the response.
/// - DTT_TIMEOUT: no response came within `timeout_ms`.
/// - DTT_TOO_LARGE: the request, or the response of a member with a higher limit, exceeds dtt_topic_max_message_size.
/// - DTT_INVALID_ARGUMENT: the id is invalid, or is this node's own.
/// - DTT_CLOSED: the topic is closed, or closes meanwhile.
/// - DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE: an argument is unusable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_request(
    topic: *mut dtt_topic_t,
    member: *const u8,
    member_len: usize,
    data: *const u8,
    length: usize,
    timeout_ms: u64,
    out: *mut *mut dtt_answer_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (out, topic) = (Out::new(out, "out")?, handle::borrow(topic, "topic")?);
        let member = parse::endpoint_id(&handle::array::<DTT_ID_LEN>(member, member_len, "member")?)?;
        let data = payload(data, length, topic.topic.max_message_size())?;
        let content = data.to_vec();
        let limit = time_limit(timeout_ms);
        let answer =
            topic.run((member, data), move |topic| async move { topic.request(member, content, limit).await })??;
        out.give(dtt_answer_t { member, content: answer.into() });
        Ok(())
    })
}

/// Like dtt_topic_request, to any other member that has a handler. dtt_answer_member tells which one answered. Calls are spread over the
/// members, and at most one handler acts on each: a call moves on only from a member that is busy, has no handler or cannot be reached.
///
/// It waits for a member that accepts the request. If `timeout_ms` ends during that wait, no handler has acted, and the status is
/// DTT_MEMBER_BUSY, DTT_NOT_A_MEMBER or DTT_UNSUPPORTED. Any thread. The statuses are those of dtt_topic_request.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_request_any(
    topic: *mut dtt_topic_t,
    data: *const u8,
    length: usize,
    timeout_ms: u64,
    out: *mut *mut dtt_answer_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || request_any(topic, (data, length), timeout_ms, None, None, out))
}

/// dtt_topic_request_any with options. Unless `nick` is NULL, only members with this nick are asked; any member can take any nick.
///
/// `wait_ms` limits the search for a member separately: each member that is asked then gets all of `timeout_ms`. With 0, each member is
/// asked at most once. With DTT_WAIT_WITHIN_TIMEOUT, `timeout_ms` limits the whole call. This can also return DTT_BAD_UTF8.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_request_any_with(
    topic: *mut dtt_topic_t,
    data: *const u8,
    length: usize,
    timeout_ms: u64,
    nick: *const c_char,
    wait_ms: u64,
    out: *mut *mut dtt_answer_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let wait = (wait_ms != WAIT_WITHIN_TIMEOUT).then(|| time_limit(wait_ms));
        request_any(topic, (data, length), timeout_ms, handle::optional_text(nick, "nick")?, wait, out)
    })
}

/// The header's DTT_WAIT_WITHIN_TIMEOUT.
const WAIT_WITHIN_TIMEOUT: u64 = u64::MAX - 1;

fn request_any(
    topic: *mut dtt_topic_t,
    (data, length): (*const u8, usize),
    timeout_ms: u64,
    nick: Option<&str>,
    wait: Option<Duration>,
    out: *mut *mut dtt_answer_t,
) -> Outcome {
    let out = Out::new(out, "out")?;
    let topic = handle::borrow(topic, "topic")?;
    let data = payload(data, length, topic.topic.max_message_size())?;
    let content = data.to_vec();
    let options = request_any_options(nick.map(str::to_owned), wait);
    let response = topic.run((data, nick), move |topic| async move {
        topic.request_any_with(content, time_limit(timeout_ms), options).await
    })??;
    out.give(dtt_answer_t { member: response.member, content: response.content.into() });
    Ok(())
}

pub(super) fn time_limit(timeout_ms: u64) -> Duration {
    if timeout_ms == u64::MAX { Duration::MAX } else { Duration::from_millis(timeout_ms) }
}

/// The member that answered: DTT_ID_LEN bytes that are valid as long as the answer. NULL for NULL. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_answer_member(answer: *const dtt_answer_t) -> *const u8 {
    peek(std::ptr::null(), || Ok(handle::borrow(answer, "answer")?.member.as_bytes().as_ptr()))
}

/// The bytes of an answer. They are valid as long as the answer. `length` may be NULL. An empty answer has a length of 0, and its
/// pointer may have any value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_answer_data(answer: *const dtt_answer_t, length: *mut usize) -> *const u8 {
    view(length, || Ok(&handle::borrow(answer, "answer")?.content))
}

/// Frees an answer. NULL is fine. Any thread, also in a forked child.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_answer_free(answer: *mut dtt_answer_t) {
    drop(handle::take(answer));
}

/// Makes the library call a function for each request of another member, until the program frees the resulting handle.
///
/// It returns at once. To end the handler and leave the topic open, call dtt_request_handler_free, and then dtt_callbacks_wait. The
/// handle does not keep the topic open. The handler also ends when the topic closes, or when another callback or queue takes the
/// topic's requests. The handle has to be freed in those cases too.
///
/// The library calls `destructor` (which may be NULL) with `userdata` exactly once: when the handler has ended, and every call has
/// returned. If this function fails, it does not call the destructor. The limits are those of dtt_topic_on_request.
///
/// Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_serve(
    topic: *mut dtt_topic_t,
    callback: dtt_request_callback_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    out: *mut *mut dtt_request_handler_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let topic = handle::borrow(topic, "topic")?;
        let registration = Handler::new(callback, userdata, destructor)?.serve_only(topic)?;
        // The topic keeps its own registration, so that freeing either handle lets a thread wait for the callback.
        out.give(dtt_request_handler_t(registration.another()));
        Ok(())
    })
}

/// Ends a handler and frees its handle, and never waits. The handler gets no further request. Calls that have begun may still run, and
/// their answers still count: dtt_callbacks_wait waits for those calls. A request that was about to reach the handler gets DTT_MEMBER_BUSY.
/// Until the topic has another handler, members that ask get DTT_UNSUPPORTED after a second. NULL is fine. Any thread, also inside the
/// handler.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_handler_free(handler: *mut dtt_request_handler_t) {
    release(|| drop(handle::take(handler)));
}

/// Makes the library call a function for each request of another member of a version 2 topic, from now on. This does not keep the topic
/// open. Another callback replaces the present one, for all handles of the topic. Without one, members that ask get DTT_UNSUPPORTED
/// after a second. If `userdata` may have to be freed while the topic is still open, use dtt_topic_serve instead.
///
/// The library calls `destructor` (which may be NULL) with `userdata` exactly once: when the topic is closed or has another callback,
/// and every call has returned. If this function fails, it does not call the destructor. When dtt_topic_close or dtt_node_close has
/// returned DTT_OK outside of a callback, no call runs and none will begin.
///
/// At most 64 requests of one member and 512 in all wait for an answer at once, and have at most 8 and 32 times the bytes of
/// dtt_topic_max_message_size. Members that ask for more get DTT_MEMBER_BUSY. A request counts until it is answered or refused, or its
/// member gives up. The same status limits the requests that the program works on, also abandoned ones, to 256 of one member and 1,024
/// in all. These count until their callback has returned and they are answered, refused or freed.
///
/// Any thread. DTT_OK, DTT_CLOSED, DTT_INVALID_ARGUMENT on a topic of protocol version 1, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_on_request(
    topic: *mut dtt_topic_t,
    callback: dtt_request_callback_t,
    userdata: *mut c_void,
    destructor: dtt_destructor_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let topic = handle::borrow(topic, "topic")?;
        Handler::new(callback, userdata, destructor)?.serve_only(topic)?;
        Ok(())
    })
}

/// Takes the requests of other members from now on, without a callback. It replaces a callback of dtt_topic_on_request or an earlier
/// queue, and the same limits apply. Free the queue with dtt_requests_free. Any thread. DTT_OK, DTT_INVALID_ARGUMENT on a topic of protocol
/// version 1, DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_topic_requests(
    topic: *mut dtt_topic_t,
    out: *mut *mut dtt_requests_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let topic = &handle::borrow(topic, "topic")?.topic;
        let queue = Arc::new(RequestQueue::new(topic.requests()?));
        out.give(dtt_requests_t { queue, limit: topic.max_message_size() });
        Ok(())
    })
}

/// Waits for the next request, at most `timeout_ms` milliseconds, or without a limit if that is DTT_FOREVER. Answer or refuse the request,
/// and free it with dtt_request_free. An event loop calls this inside a dtt_call_t; freeing that loses no request. Several threads may call
/// this at once. DTT_OK, DTT_TIMEOUT, DTT_CLOSED (the topic is closed, or its requests go elsewhere), DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_requests_next(
    requests: *mut dtt_requests_t,
    timeout_ms: u64,
    out: *mut *mut dtt_request_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let out = Out::new(out, "out")?;
        let requests = handle::borrow(requests, "requests")?;
        // The caller's thread polls it. A task could take a request after the caller has given up.
        let next = call::wait(Arc::as_ptr(&requests.queue), || {
            let queue = requests.queue.clone();
            Box::pin(async move { tokio::time::timeout(time_limit(timeout_ms), queue.next()).await })
        })?;
        let next = next.map_err(|_| Fault::new(DTT_TIMEOUT, format!("no request came within {timeout_ms} ms")))?;
        let (request, running) = next.ok_or_else(|| Fault::new(DTT_CLOSED, "the queue of requests has ended"))?;
        out.give(dtt_request_t { request, limit: requests.limit, running: Mutex::new(Some(Arc::new(running))) });
        Ok(())
    })
}

/// Frees a queue of requests, and never waits. From then on, members that ask get DTT_UNSUPPORTED. Requests that the program has taken
/// stay valid. NULL is fine. Any thread. No other thread may be in a call with this queue.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_requests_free(requests: *mut dtt_requests_t) {
    release(|| drop(handle::take(requests)));
}

/// The member that asks: DTT_ID_LEN bytes that are valid as long as the request. Its connection proves the id. NULL for NULL. Any
/// thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_author(request: *const dtt_request_t) -> *const u8 {
    peek(std::ptr::null(), || Ok(handle::borrow(request, "request")?.request.author.as_bytes().as_ptr()))
}

/// What the member asks. It is valid as long as the request. `length` may be NULL. An empty request has a length of 0, and its pointer
/// may have any value. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_data(request: *const dtt_request_t, length: *mut usize) -> *const u8 {
    view(length, || Ok(&handle::borrow(request, "request")?.request.content))
}

/// Whether an answer still goes somewhere: the request was not answered, and the member waits. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_is_open(request: *const dtt_request_t) -> bool {
    peek(false, || Ok(handle::borrow(request, "request")?.request.is_open()))
}

/// Answers a request with `length` bytes, which are copied: at most dtt_topic_max_message_size. It never waits. Free the request
/// afterwards. Any thread. DTT_OK, DTT_TOO_LARGE, DTT_CLOSED (it was answered or refused before, or the member no longer waits),
/// DTT_NULL, DTT_BAD_LENGTH, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_answer(
    request: *mut dtt_request_t,
    data: *const u8,
    length: usize,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let request = handle::borrow(request, "request")?;
        let content = payload(data, length, request.limit)?.to_vec();
        Ok(request.finish().answer(content)?)
    })
}

/// Refuses a request. The member gets DTT_REFUSED, and a message with the first 1,024 bytes of this text. It never waits. Free the
/// request afterwards. Any thread. DTT_OK, DTT_CLOSED (see dtt_request_answer), DTT_NULL, DTT_BAD_UTF8, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_refuse(
    request: *mut dtt_request_t,
    text: *const c_char,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || {
        let (request, text) = (handle::borrow(request, "request")?, handle::text(text, "text")?);
        Ok(request.finish().refuse(text)?)
    })
}

/// Declines a request on which the program has not acted. The member gets DTT_MEMBER_BUSY, and dtt_topic_request_any tries another
/// member. It never waits. Free the request afterwards. Any thread. DTT_OK, DTT_CLOSED (see dtt_request_answer), DTT_NULL, DTT_BAD_HANDLE.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_refuse_as_busy(
    request: *mut dtt_request_t,
    error: *mut *mut dtt_error_t,
) -> dtt_status_t {
    entry(error, || Ok(handle::borrow(request, "request")?.finish().refuse_as_busy()?))
}

/// Frees a request. If nobody has answered it, this refuses it. NULL is fine. Any thread.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dtt_request_free(request: *mut dtt_request_t) {
    release(|| drop(handle::take(request)));
}
