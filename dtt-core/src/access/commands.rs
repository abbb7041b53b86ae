//! How a command reaches the owner: directly from an admin, and through any member from a guest.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use iroh::EndpointId;

use super::{
    exchange::Exchange,
    list::AccessList,
    manifest::Manifest,
    owner::{MAX_INVITATIONS, redemption},
    state::Change,
    timers,
};
use crate::{
    base::{
        clock::unix_ms,
        error::{Error, Result},
        ids::PeerId,
        refusal::Refusal,
        time::{Instant, sleep_until, timeout},
    },
    gossip::Gossip,
    presence::Presence,
    requests::connect,
    store::Log,
    values::Values,
    wire::v2::access::{Command, Denial, Hash, InvitationSummary, MAX_KEYS, Reply, Request, Role},
};

pub(super) struct Commands {
    pub(super) exchange: Arc<Exchange>,
    pub(super) gossip: Gossip,
    pub(super) presence: Arc<Presence>,
    pub(super) values: Arc<Values>,
    pub(super) log: Option<Arc<Log>>,
}

impl Commands {
    /// Runs a command of this node. Afterward, it has the resulting list.
    pub(super) async fn run(&self, command: Command) -> Result<()> {
        let state = &self.exchange.state;
        state.ensure_list()?;
        Ok(if state.is_owner() { self.execute(state.own, command).await } else { self.send(command).await }??)
    }

    /// Answers a peer's command.
    pub(super) async fn serve(&self, peer: PeerId, command: Command) -> Reply {
        let state = &self.exchange.state;
        let outcome = match &command {
            _ if state.lacks_list() => Err(Denial::OwnerAbsent),
            _ if state.is_owner() => self.execute(peer, command).await.unwrap_or(Err(Denial::NotStored)),
            // Any other command would reach the owner with this node's rights.
            Command::Redeem { guest, .. } if *guest == peer => {
                self.send(command).await.unwrap_or(Err(Denial::OwnerAbsent))
            }
            _ => Err(Denial::OwnerAbsent),
        };
        outcome.map_or_else(Reply::Denied, |()| Reply::Done)
    }

    /// Fetches the list that the owner has now.
    pub(super) async fn owner_list(&self) -> Result<AccessList> {
        let state = &self.exchange.state;
        if state.is_owner() {
            state.commit(Change::None).await?;
        } else {
            let _in_use = self.exchange.control.peers.usage().request(state.owner);
            if !self.reach(state.owner).await {
                return Err(Denial::OwnerAbsent.into());
            }
            if !self.exchange.compare(state.owner).await {
                let is_listed = state.role(&state.own).is_some();
                return Err(if is_listed { Denial::OwnerAbsent } else { Denial::NotAdmin }.into());
            }
        }
        state.ensure_list()?;
        let view = state.view.borrow().clone();
        let mut list = AccessList::new(state.owner, &view);
        // The names of an older roster may belong to other keys by now.
        if view.lacks_names() {
            list.names.clear();
        }
        Ok(list)
    }

    /// Asks the owner for the open invitations.
    pub(super) async fn invitations(&self) -> Result<Vec<InvitationSummary>> {
        let state = &self.exchange.state;
        let reply = if state.is_owner() {
            self.invitations_for(state.own).await
        } else {
            let _in_use = self.exchange.control.peers.usage().request(state.owner);
            self.ask_owner(&Request::GetInvitations).await?
        };
        match reply {
            Reply::Invitations(invitations) => Ok(invitations),
            Reply::Denied(denial) => Err(denial.into()),
            _ => Err(Error::Lost),
        }
    }

    /// The response to [`Request::GetInvitations`].
    pub(super) async fn invitations_for(&self, peer: PeerId) -> Reply {
        let state = &self.exchange.state;
        if !state.is_owner() {
            return Reply::Denied(Denial::OwnerAbsent);
        }
        if state.role(&peer) != Some(Role::Admin) {
            return Reply::Denied(Denial::NotAdmin);
        }
        let Ok(committed) = state.commit(Change::None).await else { return Reply::Denied(Denial::NotStored) };
        let view = state.view.borrow();
        let now = unix_ms();
        Reply::Invitations(committed.invitations.iter().filter_map(|it| it.summary(now, &view.names)).collect())
    }

    /// Asks each peer that discovery finds, until one has brought a list with this node in it. Returns that peer.
    pub(super) async fn redeem(&self, token: &Hash, limit: Option<Duration>) -> Result<EndpointId> {
        let Exchange { state, contacts, .. } = &*self.exchange;
        let request =
            &Request::Command(Command::Redeem { guest: state.own, proof: redemption(token, &state.own).into() });
        let ask = |peer| async move {
            let _in_use = self.exchange.control.peers.usage().request(peer);
            match self.exchange.ask(peer, request).await {
                Ok(Reply::Done) if self.exchange.compare(peer).await => Ok(peer),
                Ok(Reply::Denied(denial)) => Err((peer, denial)),
                _ => Err((peer, Denial::OwnerAbsent)),
            }
        };

        let mut contacts = contacts.subscribe();
        let mut asking = FuturesUnordered::new();
        let mut asked = 0;
        let limit = limit.unwrap_or(timers::REDEEM_TIMEOUT).min(*timers::INVITATION_LIFETIME.end());
        let mut deadline = Instant::now() + limit;
        let mut cause = Denial::OwnerAbsent;

        loop {
            for peer in &contacts.borrow_and_update()[asked..] {
                asking.push(ask(*peer));
                asked += 1;
            }

            tokio::select! {
                biased;
                Some(answer) = asking.next() => match answer {
                    Ok(peer) => return Ok(peer),
                    // An earlier attempt has succeeded, and its answer was lost.
                    Err((peer, _)) if state.role(&state.own).is_some() => return Ok(peer),
                    Err((peer, denial)) if peer == state.owner && denial != Denial::OwnerAbsent => return Err(denial.into()),
                    Err((_, denial)) => {
                        if denial != Denial::OwnerAbsent {
                            cause = denial;
                        }
                        deadline = deadline.min(Instant::now() + timers::SECOND_ANSWER_WAIT);
                    }
                },
                _ = contacts.changed() => {}
                () = sleep_until(deadline) => return Err(cause.into()),
            }
        }
    }

    async fn execute(&self, caller: PeerId, command: Command) -> Result<Result<(), Denial>> {
        let state = &self.exchange.state;
        let mut manifest = None;
        let mut frozen = None;
        // The transaction checks both roles again. Here they only save reading the log.
        if let (Command::Remove { key, .. }, Some(log)) = (&command, &self.log)
            && (state.role(&caller) == Some(Role::Admin) || caller == *key)
            && state.role(key) >= Some(Role::Writer)
        {
            let values = &frozen.insert(self.values.freeze(*key)).records;
            manifest = Some(Manifest::of_log(log, key, values).await.ok_or(Denial::NotStored)?);
        }

        let outcome = state.commit(Change::Command { caller, command, manifest }).await?.outcome;
        drop(frozen);
        self.values.list_changed();
        Ok(outcome)
    }

    async fn send(&self, command: Command) -> Result<Result<(), Denial>> {
        let owner = self.exchange.state.owner;
        let _in_use = self.exchange.control.peers.usage().request(owner);
        match self.ask_owner(&Request::Command(command)).await? {
            Reply::Done if self.exchange.compare(owner).await || self.exchange.is_removed() => Ok(Ok(())),
            Reply::Denied(denial) => Ok(Err(denial)),
            _ => Err(Error::Lost),
        }
    }

    /// Whether a member's present process is there. That is known before anything is sent whose fate could be unknown.
    pub(super) async fn reach(&self, member: EndpointId) -> bool {
        let Exchange { state, control, .. } = &*self.exchange;
        let reach = async {
            for _ in 0..2 {
                control.peers.clear_backoff(&member);
                let locate = self.presence.prepare_dial(&self.gossip, member);
                if Box::pin(connect(&control.peers, member, &control.auth, locate)).await.is_some()
                    && self.exchange.ask(member, &Request::Compare(state.digest())).await.is_ok()
                {
                    return true;
                }
            }
            false
        };
        timeout(timers::OWNER_TIMEOUT, reach).await == Ok(true)
    }

    async fn ask_owner(&self, request: &Request) -> Result<Reply> {
        let owner = self.exchange.state.owner;
        if !self.reach(owner).await {
            return Ok(Reply::Denied(Denial::OwnerAbsent));
        }

        self.exchange.ask(owner, request).await.or(Err(Error::Lost))
    }
}

impl From<Denial> for Error {
    fn from(denial: Denial) -> Self {
        Self::Denied(match denial {
            Denial::OwnerAbsent => return Self::NotAMember("the topic's owner cannot be reached"),
            Denial::NotStored => return Self::System("the owner's disk does not take the change".into()),
            Denial::ListFull => {
                format!("{}: the limit is {MAX_KEYS} keys, removed ones included", Refusal::ListFull.words())
            }
            Denial::TooManyInvitations => format!("{MAX_INVITATIONS} {}", Refusal::TooManyInvitations.words()),
            Denial::NotAdmin => Refusal::NotAdmin.words().into(),
            Denial::UnknownInvitation => Refusal::InvitationUnknown.words().into(),
            Denial::Used => Refusal::InvitationUsed.words().into(),
            Denial::Expired => Refusal::InvitationExpired.words().into(),
            Denial::Canceled => Refusal::InvitationCanceled.words().into(),
            Denial::Removed => Refusal::KeyRemoved.words().into(),
            Denial::NotListed => Refusal::KeyNotListed.words().into(),
            Denial::NoMember => {
                return Self::NotAMember("the topic's owner has no neighbor that could name the keepers");
            }
            Denial::NotRemoved => Refusal::KeyNotRemoved.words().into(),
            Denial::Outdated => Refusal::ListChanged.words().into(),
            Denial::IsOwner => Refusal::KeyIsOwner.words().into(),
            Denial::Demotion => Refusal::Demotion.words().into(),
        })
    }
}
