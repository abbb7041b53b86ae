//! What this node answers other members of a private topic.

use std::{collections::BTreeMap, future::ready, sync::Arc};

use bytes::Bytes;
use futures_util::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream},
};

use super::{
    control::{CompareLogs, GetDirectory, GetMessages, GetPayload, HasMessage},
    payloads::inline,
    service::Delivery,
    sync::list,
};
use crate::{
    base::ids::{PeerId, SessionId},
    peers::{FollowUp, Handlers, MAX_FRAME, ResponseBody},
    store::{Begun, Day, Has, Held, Log, REQUEST_COST, Ranges, Serving, Stored, to_frames},
    wire::v2::{Detached, Envelope, Known, Wanted},
};

impl Delivery {
    pub(crate) fn register(self: &Arc<Self>, handlers: &mut Handlers) {
        handlers.register(self, |this, peer, GetMessages(wanted), _| this.messages(*peer.as_bytes(), &wanted));
        handlers.register(self, |this, peer, GetPayload(payload), more| {
            this.payload(*peer.as_bytes(), payload, more).flatten_stream()
        });
        handlers.register(self, |this, peer, CompareLogs(since_ms), more| match this.log.clone() {
            Some(log) => later(this.compare(log, *peer.as_bytes(), since_ms, more)),
            None => stream::empty().boxed(),
        });
        handlers.register(self, |this, _, HasMessage { author, session, number }, _| {
            async move { Bytes::copy_from_slice(&[this.has(author, session, number).await.into()]) }.into_stream()
        });
        handlers.register(self, |this, peer, GetDirectory(theirs), _| {
            this.keepers.merge(*peer.as_bytes(), theirs);
            stream::iter([Bytes::from(this.keepers.directory().to_bytes())])
        });
    }
}

fn complete(frames: impl Stream<Item = Bytes> + Send + 'static) -> ResponseBody {
    frames.map(Some).boxed()
}

/// An answer that may fail before it begins.
fn later(answer: impl Future<Output = Option<ResponseBody>> + Send + 'static) -> ResponseBody {
    answer.map(|answer| answer.unwrap_or_else(|| stream::iter([None]).boxed())).into_stream().flatten().boxed()
}

impl Delivery {
    /// Whether the log has a message. Without a log: whether the program got it.
    async fn has(&self, author: PeerId, session: u64, number: u64) -> bool {
        for voice in [true, false].map(|signed| SessionId { author, session, signed }) {
            let has = match &self.log {
                Some(log) => log.holds(voice, number).await,
                None => self.talk().has_told(&voice, number),
            };
            if has {
                return true;
            }
        }
        false
    }

    /// Messages from the cache, and from the log what that lacks.
    fn messages(&self, peer: PeerId, wanted: &Wanted) -> ResponseBody {
        let cached = self.talk().answer(self.clock.now(), peer, wanted);
        self.changed.notify_one();
        let Some(log) = self.log.clone().filter(|log| log.may_send(&peer, REQUEST_COST)) else {
            return complete(stream::iter(cached));
        };
        let mut stored = log.index(|held| lacked(held, wanted));
        for Envelope { author, head, signed, .. } in cached.iter().filter_map(Envelope::of_log) {
            stored
                .entry(SessionId { author, session: head.session, signed })
                .and_modify(|it| _ = it.remove(head.number));
        }
        stored.retain(|_, numbers| !numbers.is_empty());
        let stored = async move {
            let envelope = |message: Stored| vec![message.envelope];
            Some(read(log.serve(stored).await, log, peer, envelope))
        };
        // The older ones come first.
        later(stored).take_while(|frame| ready(frame.is_some())).chain(complete(stream::iter(cached))).boxed()
    }

    async fn payload(self: Arc<Self>, peer: PeerId, payload: Detached, more: FollowUp) -> BoxStream<'static, Bytes> {
        if let Some(log) = self.log.as_ref().filter(|_| !self.payloads.has(&payload))
            && let Some((author, content)) = log.payload(payload).await
            && log.may_send(&peer, content.len())
        {
            self.payloads.load(author, &content);
        }
        let pays = self.clone();
        let allows = move |bytes| pays.talk().may_fetch(pays.clock.now(), peer, bytes);
        self.payloads.serve(payload, peer, more, allows).await
    }

    /// What a member with a log lacks: see `crate::log`.
    async fn compare(
        self: Arc<Self>,
        log: Arc<Log>,
        peer: PeerId,
        since_ms: u64,
        more: FollowUp,
    ) -> Option<ResponseBody> {
        let mut more = more.filter_map(ready).boxed();
        log.may_send(&peer, REQUEST_COST).then_some(())?;
        let theirs: Vec<Day> = list(&mut more).await?;
        let (own, days) = log.index(|held| (held.days(), held.differs(&theirs)));
        let unknown: Vec<Day> =
            theirs.into_iter().filter(|it| own.binary_search_by_key(&it.day, |own| own.day).is_err()).collect();
        let first = complete(stream::iter(to_frames(&days)).map(Bytes::from));
        if days.is_empty() {
            self.sync_back(peer, &unknown, &[]);
            return Some(first);
        }
        let rest = async move {
            let theirs: Vec<Has> = list(&mut more).await?;
            let theirs = theirs.into_iter().filter_map(|has| Some(Has { numbers: has.numbers.checked()?, ..has }));
            let theirs: Vec<Has> = theirs.collect();
            let begun: Vec<Begun> = list(&mut more).await?;
            let begun = begun.into_iter().filter_map(|it| Some(Begun { pieces: it.pieces.checked()?, ..it }));
            let begun: Vec<Begun> = begun.collect();
            let only_theirs = |held: &Held, has: &Has| {
                let seen = held.session(&has.voice()).map(|session| session.seen()).unwrap_or_default();
                Some(Has { numbers: has.numbers.without(&seen), ..has.clone() }).filter(|has| !has.numbers.is_empty())
            };
            let lacked: Vec<Has> = log.index(|held| theirs.iter().filter_map(|has| only_theirs(held, has)).collect());
            self.sync_back(peer, &unknown, &lacked);
            let serving = log.serve(log.index(|held| held.wanted(&days, theirs))).await;
            let is_wanted = move |message: &Stored| message.read().is_some_and(|it| it.head.sent_ms >= since_ms);
            let frames = move |message| {
                Some(message)
                    .filter(is_wanted)
                    .into_iter()
                    .flat_map(|it| inline::frames(it, MAX_FRAME, &begun))
                    .collect()
            };
            Some(read(serving, log, peer, frames))
        };
        Some(first.chain(later(rest)).boxed())
    }

    fn sync_back(&self, peer: PeerId, days: &[Day], sessions: &[Has]) {
        if !days.is_empty() || !sessions.is_empty() {
            self.keepers.sync_back(peer, blake3::hash(&postcard::to_allocvec(&(days, sessions)).unwrap_or_default()));
        }
    }
}

/// The frames of a log's messages, as far as the member's budget goes.
fn read(
    serving: Serving,
    log: Arc<Log>,
    peer: PeerId,
    frames: impl Fn(Stored) -> Vec<Bytes> + Send + 'static,
) -> ResponseBody {
    let batches = stream::unfold(Some(serving), async |serving| match serving?.next().await {
        Some((messages, _)) if messages.is_empty() => None,
        Some((messages, rest)) => Some((Some(messages), Some(rest))),
        None => Some((None, None)),
    });
    let allowed = batches.map(move |messages| {
        let frames: Vec<Bytes> = messages?.into_iter().flat_map(&frames).collect();
        log.may_send(&peer, frames.iter().map(Bytes::len).sum()).then_some(frames)
    });
    allowed
        .flat_map(|frames| stream::iter(frames.map_or(vec![None], |frames| frames.into_iter().map(Some).collect())))
        .boxed()
}

/// What a log has of the sessions that a member names, and of their authors' later ones that it does not know.
fn lacked(held: &Held, wanted: &Wanted) -> BTreeMap<SessionId, Ranges> {
    let voice = |known: &Known| SessionId { author: known.author, session: known.session, signed: known.signed };
    let named: BTreeMap<SessionId, &Known> = wanted.sessions.iter().map(|known| (voice(known), known)).collect();
    let mut lacked = BTreeMap::new();
    for (voice, known) in &named {
        if let Some(session) = held.session(voice) {
            let missing = known.missing.iter().map(|(first, count)| (*first, first.saturating_add(*count)));
            let asked = Ranges::of_all(missing.chain(known.next.map(|next| (next, u64::MAX))));
            lacked.insert(*voice, session.numbers.without(&session.numbers.without(&asked)));
        }
        let unknown = held.later(voice).take_while(|(later, _)| known.next.is_some() && !named.contains_key(later));
        lacked.extend(unknown.map(|(later, session)| (*later, session.numbers.clone())));
    }
    lacked
}
