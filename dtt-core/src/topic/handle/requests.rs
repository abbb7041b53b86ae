//! Requests to other members, and those of others.

use std::time::Duration;

use bytes::Bytes;
use iroh::EndpointId;
use tracing::Instrument;

use super::{Topic, in_time, members::within};
use crate::{
    base::error::{Error, Result},
    requests::{
        AnyFailure, Failure, Handler, Liveness, MemberResponse, Request, RequestAnyOptions, Requests,
        client::send_request,
    },
    topic::features::Features,
    wire::v2::{Card, Reply},
};

impl Topic {
    /// Sends a request to one member, and waits for its response. Nobody else can read either.
    ///
    /// The member answers with a handler ([`Topic::on_request`]), and need not be a neighbor. If any member with a
    /// handler will do, use [`Topic::request_any`].
    ///
    /// A request is sent at most once. After `Timeout`, `Lost` or `Closed`, the handler may have acted. After
    /// `NotAMember`, `Unsupported` or `Busy`, it has not.
    ///
    /// # Errors
    ///
    /// - `Refused`: the handler has refused or failed, or the request or response exceeds the member's limit.
    /// - `NotAMember`: the member has left, or cannot be reached.
    /// - `Unsupported`: the member has no handler, or is closing the topic.
    /// - `Busy`: the handler has declined, or too many requests are open.
    /// - `Lost`: the connection or the member's topic closed before the response.
    /// - `Timeout`: no response came within `limit`.
    /// - `TooLarge`: the request, or the response of a member with a higher limit, exceeds [`Topic::max_message_size`].
    /// - `InvalidArgument`: the member is this node.
    /// - `Closed`: the topic is closed, or closes meanwhile.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # use dtt_core::*;
    /// # use std::time::Duration;
    /// # let testnet = Testnet::new()?;
    /// # let alice = Node::spawn(testnet.node_config()).await?;
    /// # let bob = Node::spawn(testnet.node_config()).await?;
    /// let hers = alice.join("home", "our secret", JoinOptions::default()).await?;
    /// let his = bob.join("home", "our secret", JoinOptions::default()).await?;
    /// his.on_request(|request| async move {
    ///     if let Err(error) = request.answer(request.content.to_ascii_uppercase()) {
    ///         eprintln!("no response was sent: {error}");
    ///     }
    /// })?;
    /// hers.joined().await?;
    ///
    /// let response = hers.request(bob.id(), "hello", Duration::from_secs(30)).await?;
    /// assert_eq!(response, "HELLO");
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # Ok(()) }
    /// ```
    pub async fn request(&self, member: EndpointId, content: impl Into<Bytes>, limit: Duration) -> Result<Bytes> {
        let features = self.v2_features()?;
        let content = self.request_content(content.into())?;
        if member == features.control.id() {
            return Err(Error::argument("member", "it is this node itself"));
        }

        self.inner.parts.discovery.clear_backoff(&member);
        let response = async {
            self.send_to(features, member, Liveness::Assume, content)
                .await
                .map_err(|failure| self.request_error(failure))
        };
        in_time("request", limit, self.while_open(Box::pin(response))).await
    }

    /// Like [`Topic::request`], to any other member that has a handler. It turns on presence, but not its events.
    ///
    /// Calls are spread over the members, and at most one handler acts on each: a call moves on only from a member that is busy (see
    /// [`Request::refuse_as_busy`]), has no handler, cannot be reached or takes no request of this size.
    ///
    /// It waits for a member that accepts the request. If `limit` ends during that wait, no handler has acted, and the error is `BUSY`,
    /// `NOT_A_MEMBER` or `UNSUPPORTED`.
    pub async fn request_any(&self, content: impl Into<Bytes>, limit: Duration) -> Result<MemberResponse> {
        self.request_any_with(content, limit, RequestAnyOptions::default()).await
    }

    /// [`Topic::request_any`] with options.
    pub async fn request_any_with(
        &self,
        content: impl Into<Bytes>,
        limit: Duration,
        options: RequestAnyOptions,
    ) -> Result<MemberResponse> {
        let features = self.v2_features()?;
        let content = self.request_content(content.into())?;
        let no_server = match &options.nick {
            Some(nick) => {
                within("nick", nick.len(), Card::MAX_NICK)?;
                "no other member with this nick takes requests"
            }
            None => "no other member takes requests",
        };

        let Features { balancer, presence, .. } = features;
        let send = |member, liveness| self.send_to(features, member, liveness, content.clone());
        let response = async {
            let outcome = balancer
                .request(limit, options, presence.ready(), presence.changed.subscribe(), || presence.servers(), send)
                .await;
            outcome.map_err(|failure| match failure {
                AnyFailure::NoServer => Error::Unsupported(no_server),
                AnyFailure::Timeout => Error::Timeout { what: "request", after: limit },
                AnyFailure::Member(failure) => self.request_error(failure),
            })
        };
        self.while_open(Box::pin(response)).await
    }

    fn request_content(&self, content: Bytes) -> Result<Bytes> {
        let size = content.len();
        let limit = self.max_message_size();
        if size > limit { Err(Error::TooLarge { size, limit }) } else { Ok(content) }
    }

    pub(super) async fn while_open<T>(&self, call: impl Future<Output = Result<T>>) -> Result<T> {
        self.inner.parts.membership.ensure_open()?;
        self.inner.parts.token.run_until_cancelled(call).await.unwrap_or(Err(Error::Closed("the topic")))
    }

    async fn send_to(
        &self,
        features: &Features,
        member: EndpointId,
        liveness: Liveness,
        content: Bytes,
    ) -> std::result::Result<Bytes, Failure> {
        let Features { gossip, control, presence, requests, .. } = features;
        // If the topic closes, the caller cancels this.
        let _ = self.resumed().await;
        let locate = presence.prepare_dial(gossip, member);
        let max_size = self.max_message_size();
        let span = self.inner.parts.span.clone();
        let response = send_request(control, &requests.windows, member, liveness, content, max_size, locate);
        Box::pin(response.instrument(span)).await
    }

    fn request_error(&self, failure: Failure) -> Error {
        match failure {
            // A node that closes ends its connections, and the request may notice that first.
            Failure::Lost | Failure::Unreachable if self.is_closing() => Error::Closed("the topic"),
            failure => failed(failure, self.max_message_size()),
        }
    }

    /// The requests of other members, from now on. They go to the last caller: the stream of an earlier one ends.
    ///
    /// A member that asks while nobody takes requests gets an error after a second. Fails on a topic of protocol version 1.
    pub fn requests(&self) -> Result<Requests> {
        let features = self.v2_features()?;
        features.presence.advertise_handler();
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
        let features = self.v2_features()?;
        self.inner.parts.membership.ensure_open()?;
        features.presence.advertise_handler();
        handler.attach(&features.requests);
        Ok(())
    }

    /// What a version 2 topic has in addition.
    pub(super) fn v2_features(&self) -> Result<&Features> {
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
