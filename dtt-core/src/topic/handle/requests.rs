//! Requests to other members, and those of others.

use std::time::Duration;

use bytes::Bytes;
use iroh::EndpointId;
use tracing::Instrument;

use super::{Topic, in_time};
use crate::{
    base::error::{Error, Result},
    requests::{Failure, Handler, Request, Requests, client::send_request},
    topic::private::Features,
    wire::v2::Reply,
};

impl Topic {
    /// Asks one member, and waits for the answer of its program. Nobody else can read either.
    ///
    /// The member need not be a neighbor: if its address is unknown, presence finds it.
    ///
    /// Request and answer have at most [`Topic::max_message_size`] bytes. A request goes out once:
    /// if the error is `TIMEOUT`, `LOST` or `CLOSED`, the other program may have got it, and may have acted on it. After the last three
    /// errors below, it has not got it.
    ///
    /// - `REFUSED`: the other program refuses the request, or has failed. The error says why.
    /// - `UNSUPPORTED`: the other program takes no requests, is closing the topic, or has a version of dtt that knows none.
    /// - `NOT_A_MEMBER`: the other node is no member anymore, or cannot be reached.
    /// - `BUSY`: the other member answers too many requests already.
    ///
    /// A request that is cut off by the close of its own topic or node fails with `CLOSED`.
    ///
    /// Only topics of protocol version 2 have requests.
    pub async fn request(&self, member: EndpointId, content: impl Into<Bytes>, limit: Duration) -> Result<Bytes> {
        let (Features { gossip, control, presence, requests, .. }, content, most) =
            (self.private()?, content.into(), self.max_message_size());
        if content.len() > most {
            return Err(Error::TooLarge { size: content.len(), limit: most });
        }
        if member == control.id() {
            return Err(Error::argument("member", "it is this node itself"));
        }
        self.inner.parts.membership.ensure_open()?;
        let token = self.inner.parts.token.clone();
        let answer = async {
            self.resumed().await;
            let locate = async { presence.locate(&member).await.map(|address| gossip.may_be_at(member, address)) };
            let answer = Box::pin(
                send_request(control, &requests.windows, member, content, most, locate)
                    .instrument(self.inner.parts.span.clone()),
            );
            match token.run_until_cancelled(answer).await {
                // A node that closes ends its connections, and the request may notice that first.
                Some(Err(Failure::Lost | Failure::Unreachable)) if self.is_closing() => Err(Error::Closed("the topic")),
                Some(answer) => answer.map_err(|failure| failed(failure, most)),
                None => Err(Error::Closed("the topic")),
            }
        };
        in_time("request", limit, answer).await
    }

    /// The requests of other members, from now on. They go to the last caller: the stream of an earlier one ends.
    ///
    /// A member that asks while nobody takes requests gets an error after a second. Fails on a topic of protocol version 1.
    pub fn requests(&self) -> Result<Requests> {
        let features = self.private()?;
        Ok(features.requests.take())
    }

    /// Has a handler answer the requests of other members from now on, in place of an earlier one or of a stream. See
    /// [`crate::JoinOptions::on_request`] for a handler from the start.
    ///
    /// Each request gets a task, up to the [`crate::HandlerLimit`]. It runs to its end unless it awaits [`Request::closed`]. A handler that
    /// holds a handle of the topic keeps it open until [`Topic::close`]. Fails if the topic is closed, or has protocol version 1.
    pub fn on_request<F>(&self, handler: impl Fn(Request) -> F + Send + Sync + 'static) -> Result<()>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.serve(Handler::new(handler))
    }

    pub(crate) fn serve(&self, handler: Handler) -> Result<()> {
        let features = self.private()?;
        self.inner.parts.membership.ensure_open()?;
        features.requests.serve(handler);
        Ok(())
    }

    /// What a private topic has in addition.
    pub(super) fn private(&self) -> Result<&Features> {
        self.inner
            .outbound
            .features()
            .ok_or_else(|| Error::argument("protocol", "v1, but only topics of v2 know their members"))
    }
}

fn failed(failure: Failure, limit: usize) -> Error {
    match failure {
        Failure::Unreachable => Error::NotAMember("it cannot be reached"),
        Failure::NotMember => Error::NotAMember("it has left the topic"),
        Failure::Unsupported => Error::Unsupported("the member's version of dtt knows no requests"),
        Failure::Lost => Error::Lost,
        Failure::TooLarge(size) => Error::TooLarge { size: usize::try_from(size).unwrap_or(usize::MAX), limit },
        Failure::Replied(Reply::Refused(reason)) => Error::Refused(reason),
        Failure::Replied(Reply::Busy) => Error::Busy,
        Failure::Replied(Reply::TooLarge { limit }) => {
            Error::Refused(format!("the member takes requests of at most {limit} bytes"))
        }
        Failure::Replied(_) => Error::Unsupported("the member's program takes no requests"),
    }
}
