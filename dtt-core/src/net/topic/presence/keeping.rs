//! The task that keeps the member list of a topic while somebody wants it.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt, StreamExt,
    future::OptionFuture,
    stream::{self, BoxStream, SelectAll},
};
use iroh::EndpointId;
use tokio::{
    sync::mpsc,
    time::{sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::Presence;
use crate::{
    config::AddressHints,
    members::{Members, Output},
    net::{
        gossip::{Door, Gossip},
        topic::{events::Event, hub::Hub, presence::member::Member},
    },
    tracker::PeerId,
    wire::v2::Question,
};

/// While somebody wants the list, this node looks this often whether its neighbors still answer.
const LISTEN: Duration = Duration::from_secs(2);

impl Presence {
    /// Keeps the list while somebody wants it, for as long as the topic lives.
    pub(in crate::net::topic) async fn run(
        self: Arc<Self>,
        gossip: Gossip,
        door: Door,
        hub: Arc<Hub>,
        policy: AddressHints,
        token: CancellationToken,
    ) {
        let mut changed = self.changed.subscribe();
        let mut reading: SelectAll<BoxStream<'static, (EndpointId, Option<Bytes>)>> = SelectAll::new();
        // Whoever is asked, and a way to say that the list is wanted for longer.
        let mut asked: HashMap<PeerId, mpsc::UnboundedSender<Bytes>> = HashMap::new();
        let mut own_address = None;
        loop {
            changed.mark_unchanged();
            let is_wanted = self.lock().is_wanted(self.now());
            if is_wanted && own_address.is_none() {
                own_address = Some(gossip.own_address(policy));
            } else if !is_wanted {
                (own_address, reading) = (None, SelectAll::new());
                asked.clear();
            }
            let mut events = Vec::new();
            let outputs: Vec<_> = {
                let mut members = self.lock();
                std::iter::from_fn(|| members.next_output()).collect()
            };
            for output in outputs {
                match output {
                    Output::Ask(peer, wanted) => {
                        let wanted = wanted.as_millis() as u64;
                        let bytes = Bytes::copy_from_slice(&wanted.to_le_bytes());
                        if asked.get(&peer).is_none_or(|more| more.send(bytes).is_err()) {
                            let Ok(id) = EndpointId::from_bytes(&peer) else { continue };
                            let (sender, more) = mpsc::unbounded_channel();
                            asked.insert(peer, sender);
                            reading.push(read(gossip.clone(), door.clone(), id, wanted, more));
                        }
                    }
                    Output::Joined(member) => events.extend(Member::new(&member).map(Event::MemberJoined)),
                    Output::Changed(member) => events.extend(Member::new(&member).map(Event::MemberChanged)),
                    Output::Left(member) => events.extend(Member::new(&member).map(Event::MemberLeft)),
                }
            }
            if !events.is_empty() {
                hub.publish(&events);
            }
            let due = self.lock().next_deadline().map(|at| sleep_until(self.instant(at)));
            let listen = is_wanted.then(|| sleep(LISTEN));
            let (due, listen): (OptionFuture<_>, OptionFuture<_>) = (due.into(), listen.into());
            tokio::select! {
                () = token.cancelled() => return,
                _ = changed.changed() => {}
                Some(()) = due => self.update(Members::handle_timeout),
                Some(()) = listen => gossip.listen(),
                Some(Some(address)) = OptionFuture::from(own_address.as_mut().map(StreamExt::next)) => {
                    self.describe(|own| own.address = address);
                }
                Some((peer, card)) = reading.next() => match card {
                    Some(card) => {
                        let card = self.update(|members, now| members.take(now, *peer.as_bytes(), card));
                        // What this node knows better stays.
                        if let Some((id, card)) = card.and_then(|card| Some((EndpointId::from_bytes(&card.member).ok()?, card))) {
                            gossip.learn(id, &card.address);
                        }
                    }
                    None => drop(asked.remove(peer.as_bytes())),
                }
            }
        }
    }
}

/// The cards that a neighbor sends, and `None` at their end.
fn read(
    gossip: Gossip,
    door: Door,
    peer: EndpointId,
    wanted: u64,
    more: mpsc::UnboundedReceiver<Bytes>,
) -> BoxStream<'static, (EndpointId, Option<Bytes>)> {
    let cards = async move {
        let cards = gossip.ask(peer, &door, &Question::Members(wanted), more).await;
        cards.unwrap_or_else(|| stream::empty().boxed())
    };
    let cards = cards.into_stream().flatten().map(Some).chain(stream::once(std::future::ready(None)));
    cards.map(move |card| (peer, card)).boxed()
}
