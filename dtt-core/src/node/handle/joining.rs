//! How a node joins topics.

use std::{
    any::Any,
    collections::BTreeSet,
    path::Path,
    sync::{Arc, atomic::Ordering},
};

use ed25519_dalek::SigningKey;
use iroh::EndpointId;
use tracing::Instrument;

use super::Node;
use crate::{
    base::{
        error::{Error, Result},
        home::expand_home,
        sync::Unpoisoned,
        time::{Instant, sleep, timeout},
    },
    config::{DhtConfig, Protocol, TopicConfig},
    dht::Dht,
    discovery::{Context, KnownPeers},
    events::Keep,
    node::{join_options::JoinOptions, platform, stretch::stretch, timers},
    peers::StreamAuth,
    store::disk,
    topic::{Closer, NodeServices, Parts, Topic, Version, WeakTopic},
    wire::{
        TopicId, TopicKeys,
        v2::{self, Ticket},
    },
};

impl Node {
    /// Joins a topic by its name and a secret that its members share. Both may have any bytes.
    ///
    /// It returns once the topic is open, and the node looks for other members in the background. With
    /// [`JoinOptions::timeout`], it also waits for a first neighbor, and gives the topic up if none comes, as may
    /// happen to a topic's first member. Next, call [`Topic::subscribe`] to receive, [`Topic::broadcast`] to publish,
    /// or [`Topic::joined`] to wait for a neighbor.
    ///
    /// Without the secret, nobody can find the topic or take part, unless the option `protocol` selects version 1. A
    /// wrong secret is no error: the node just finds nobody. Stretching the secret takes some tens of milliseconds,
    /// which [`Node::join_ticket`] avoids.
    ///
    /// Version 2 refuses an empty secret. Join a topic that is meant for everybody by [`Ticket::public_topic`].
    ///
    /// Joining an open topic again, with the same secret and rotation, gives another handle to it, with the options of
    /// the first call. Closing one handle closes them all. If that join names a log, it has to be the open topic's.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the secret is empty, an option is invalid, the topic is open with another rotation, log or
    ///   `log.reader`, or the log cannot be opened, as when another process has it ([`Error::is_log_locked`]).
    /// - `Timeout`: no neighbor came within the timeout.
    /// - `System`: no thread can be started, or the stored access list of a managed topic is unusable.
    /// - `Closed`: the node is closed.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// use dtt_core::{JoinOptions, Node, Testnet};
    ///
    /// // A private DHT on loopback. `NodeConfig::default()` uses the public one.
    /// let testnet = Testnet::new()?;
    /// let alice = Node::spawn(testnet.node_config()).await?;
    /// let bob = Node::spawn(testnet.node_config()).await?;
    ///
    /// let hers = alice.join("home", "our secret", JoinOptions::default()).await?;
    /// let his = bob.join("home", "our secret", JoinOptions::default()).await?;
    ///
    /// hers.joined().await?;
    /// assert!(hers.neighbors().contains(&bob.id()));
    ///
    /// alice.close().await?;
    /// bob.close().await?;
    /// # Ok(()) }
    /// ```
    pub async fn join(
        &self,
        name: impl Into<Vec<u8>>,
        secret: impl AsRef<[u8]>,
        mut options: JoinOptions,
    ) -> Result<Topic> {
        let name = name.into();
        let config = self.topic_config(&options)?;
        let has_accents = |text: &[u8]| !text.is_ascii() && str::from_utf8(text).is_ok();
        options.has_accents = has_accents(&name) || has_accents(secret.as_ref());
        if config.protocol() == Protocol::V1 {
            let keys = TopicKeys::new(TopicId::new(name), secret.as_ref(), options.rotation.clone());
            return Box::pin(self.join_keys(Arc::new(keys), None, None, config, options)).await;
        }
        // A topic can have any name, and a ticket only one that people can read.
        let shown = String::from_utf8(name.clone()).ok().filter(|name| Ticket::is_name(name));
        let keys = v2::TopicKeys::new(stretch(name, secret.as_ref()).await?, options.rotation.clone());
        Box::pin(self.join_keys(Arc::new(keys), shown, None, config, options)).await
    }

    /// Joins a topic of protocol version 1 by its id, whatever the option `protocol` says. Otherwise like [`Node::join`].
    pub async fn join_id(&self, id: TopicId, secret: impl AsRef<[u8]>, options: JoinOptions) -> Result<Topic> {
        let config = self.topic_config(&options)?;
        let keys = TopicKeys::new(id, secret.as_ref(), options.rotation.clone());
        Box::pin(self.join_keys(Arc::new(keys), None, None, config, options)).await
    }

    /// Joins a version 2 topic by a ticket, whatever the option `protocol` says. The topic dials the nodes in the ticket at once, and
    /// also looks in the DHT. An invitation is redeemed as by [`Node::accept`]. Otherwise like [`Node::join`].
    ///
    /// With an invitation, the call waits until the owner has admitted this node. It fails with `Refused` if the
    /// invitation is not valid or the node was removed, and with `NotAMember` if the owner cannot be reached. Such a
    /// join needs a log or the option `state_dir`.
    pub async fn join_ticket(&self, ticket: &Ticket, options: JoinOptions) -> Result<Topic> {
        let config = self.topic_config(&options)?;
        let keys = v2::TopicKeys::new(ticket.root().clone(), options.rotation.clone());
        let name = ticket.name().map(str::to_owned);
        Box::pin(self.join_keys(Arc::new(keys), name, Some(ticket), config, options)).await
    }

    /// Creates a managed topic that this node owns. It needs a `log.path`, and a `dir` or a `secret_key`.
    /// Later runs join by [`Topic::ticket`].
    pub async fn create_topic(&self, options: JoinOptions) -> Result<Topic> {
        self.join_ticket(&Ticket::managed(self.id()), options).await
    }

    /// Joins a managed topic by an invitation, and waits until its owner has admitted this node: 15 s, or [`JoinOptions::timeout`].
    ///
    /// It needs a `dir`, or else a `secret_key` with a `log.path` or a `state_dir`.
    ///
    /// A node that is on the list uses an invitation only if that raises its role. It waits up to 5 s for the owner, and then joins in
    /// any case, with a warning if the owner is away or refuses the invitation.
    pub async fn accept(&self, invitation: &Ticket, options: JoinOptions) -> Result<Topic> {
        self.join_ticket(invitation, options).await
    }

    /// Not for programs: later joins save no limit in their logs. The command gives limits that only stand in for unknown ones, and
    /// `dtt keep` saves its limits by its own rules.
    #[doc(hidden)]
    pub fn save_no_log_limits(&self) {
        self.inner.saves_no_log_limits.store(true, Ordering::Relaxed);
    }

    /// `config`: what [`Node::topic_config`] says of `options`.
    async fn join_keys(
        &self,
        keys: Arc<dyn Version>,
        name: Option<String>,
        ticket: Option<&Ticket>,
        mut config: TopicConfig,
        options: JoinOptions,
    ) -> Result<Topic> {
        config.check_reader(keys.protocol())?;
        if self.inner.saves_no_log_limits.load(Ordering::Relaxed) {
            config = config.to_builder().log(config.log().without_saving_limits()).build();
        }
        let deadline = Instant::now() + config.log().lock_wait();
        let keepers = ticket.map(Ticket::keepers).cloned().unwrap_or_default();
        let topic = loop {
            match self.open(keys.clone(), name.clone(), &keepers, config.clone(), &options).await {
                Err(error) if error.is_log_locked() && Instant::now() < deadline => {
                    sleep(timers::LOCK_POLL_INTERVAL).await
                }
                opened => break opened?,
            }
        };

        if let Some(nick) = options.nick {
            topic.set_nick(nick)?;
        }
        if let Some(status) = options.status {
            topic.set_status(status)?;
        }
        if let Some(handler) = options.handler {
            topic.serve(handler)?;
        }

        let nodes: Vec<_> =
            ticket.into_iter().flat_map(Ticket::nodes).filter(|node| node.id != self.id()).cloned().collect();
        if !nodes.is_empty() {
            topic.join_peers(nodes).await?;
        }
        if let Some(invitation) = ticket.filter(|it| it.is_invitation()) {
            topic.redeem(invitation, options.timeout).await?;
        }
        if let Some(limit) = options.timeout {
            // On failure the handle is dropped and the topic is not closed: another caller may hold the same topic.
            topic.joined_within(limit).await?;
        }
        Ok(topic)
    }

    /// A handle to the topic, which is opened if it is not open. `keepers` are those that the ticket marks.
    async fn open(
        &self,
        keys: Arc<dyn Version>,
        name: Option<String>,
        keepers: &BTreeSet<EndpointId>,
        config: TopicConfig,
        options: &JoinOptions,
    ) -> Result<Topic> {
        let inner = &self.inner;
        let mut access_sources = options.access.clone();
        for folder in &mut access_sources.folders {
            *folder = expand_home("access_dir", folder, Path::new(""))?;
        }
        access_sources.folders.extend(inner.config.state_dir().clone());
        // A rotation of the application may block the topic that closes. Its log is awaited without a limit when it is opened.
        let _ = timeout(inner.config.close_timeout(), inner.closer.topic_closed(keys.topic_id())).await;

        // Held while the topic opens, so that two calls for one topic open it once.
        let mut topics = inner.topics.lock().await;
        for list in topics.values_mut() {
            list.retain(|topic| topic.upgrade_for_sync().is_some());
        }
        topics.retain(|_, list| !list.is_empty());

        let list = topics.entry(*keys.topic_id()).or_default();
        let mut open = list.iter().filter_map(WeakTopic::upgrade).filter(|topic| !topic.is_closing()).peekable();
        let is_open = open.peek().is_some();
        if let Some(topic) = open.find(|topic| topic.keys().same(&*keys)).and_then(|topic| topic.another()) {
            ensure_same_log(&topic, &config)?;
            topic.ensure_reader(&config)?;
            topic.mark_keepers(keepers);
            return Ok(topic);
        }
        if keys.protocol() == Protocol::V2 && is_open {
            return Err(Error::argument("rotation", "the topic is open on this node with another one"));
        }
        if let Some(keys) = (&*keys as &dyn Any).downcast_ref::<v2::TopicKeys>().filter(|keys| keys.has_own_rotation())
        {
            let others = topics.values().flatten().filter_map(WeakTopic::stream_auth).collect();
            if Box::pin(StreamAuth::collides(keys, others, inner.gossip.peers().unix_seconds())).await {
                let problem = "it gives this topic the same keys as another open topic, which would merge the two; its result \
                               has to depend on the topic's id, the minute and the secret's hash";
                return Err(Error::argument("rotation", problem));
            }
        }

        let topic_id = *keys.topic_id();
        let dht = Dht::of_node(config.dht_config(), inner.endpoint.mode(), &inner.token);
        if inner.endpoint.has_relays() {
            dht.allow_nat64();
        }
        let known_peers = match &inner.state {
            Some(state) => {
                state.recall(&dht).await;
                state.known_peers(keys.file_key()).await
            }
            None => KnownPeers::default(),
        };
        let nearby = inner.lan.as_ref().map(|lan| {
            let keys = keys.clone();
            Arc::new(lan.watch(move |period| keys.lan_key(period)))
        });
        let context = Context {
            keys: keys.clone(),
            signing_key: SigningKey::from_bytes(&inner.endpoint.secret_key().to_bytes()),
            dht,
            config,
            mode: inner.endpoint.mode().clone(),
            addresses: Some(inner.addresses.clone()),
            connector: Some(inner.connector.clone()),
            known_peers,
            nearby,
            found: inner.found.clone(),
            has_accents: options.has_accents,
        };

        let parts = inner.span.in_scope(|| Parts::new(context, inner.token.child_token()))?;
        let (closer, progress) = Closer::new(&parts);
        if !inner.closer.add(closer.clone()) {
            return Err(Error::Closed("the node"));
        }

        let earlier_session = inner.sessions.lock().unpoisoned().get(&topic_id).copied();
        let services = NodeServices {
            gossip: inner.gossip.clone(),
            windows: inner.windows.clone(),
            earlier_session,
            has_lasting_key: inner.config.has_lasting_key,
            access_sources,
            activity: Arc::new(inner.activity.clone()),
            is_close_timeout_given: inner.config.is_close_timeout_given,
        };
        let stack = keys.open(&parts, services).instrument(parts.span.clone()).await?;
        // Before the topic runs, since its first catch-up begins by itself.
        if let Some(features) = stack.outbound.features() {
            features.mark_keepers(keepers);
        }
        let close_timeout = inner.config.close_timeout();
        let while_open = options.held_while_open.clone().map(|object| object as Keep);
        let topic = Topic::start(parts, stack, name, close_timeout, inner.clone(), while_open, (closer, progress));
        if inner.endpoint.mode().is_suspended() {
            topic.set_log_suspended(true).await;
        }

        let list = topics.entry(topic_id).or_default();
        list.retain(|earlier| earlier.upgrade().is_some());
        list.push(topic.downgrade());
        if let Some(session) = topic.session() {
            inner.sessions.lock().unpoisoned().put(topic_id, session);
        }
        Ok(topic)
    }

    /// The options of a topic that is joined with these.
    fn topic_config(&self, options: &JoinOptions) -> Result<TopicConfig> {
        if self.is_closed() {
            return Err(Error::Closed("the node"));
        }
        options.options.check_topic()?;
        let own = self.inner.config.topics();
        let config = match options.config.clone() {
            Some(config) if *config.dht_config() == DhtConfig::default() => {
                config.to_builder().dht_config(own.dht_config().clone()).build()
            }
            Some(config) => config,
            None => own.clone(),
        };
        let config = self.inner.config.limit_neighbors(options.options.clone().over(config));
        let log = config.log().clone().ignoring_resume_point(options.ignores_resume_point);
        let config = config.to_builder().log(log).build();
        config.check_role()?;
        platform::check_topic(&config)?;
        let folder = self.inner.folder.as_ref().map_or(Path::new(""), |folder| folder.path());
        Ok(config.to_builder().log(config.log().within(folder)?).build())
    }
}

/// Refuses a further join that names another log. Its caller would take its messages for stored in that file.
fn ensure_same_log(topic: &Topic, config: &TopicConfig) -> Result<()> {
    let Some(given) = config.log().path().as_deref().filter(|_| topic.protocol() == Protocol::V2) else {
        return Ok(());
    };
    let open = match topic.log_path() {
        Some(open) if is_same_file(given, open) => return Ok(()),
        Some(open) => format!("with the log {}", open.display()),
        None => "without a log".to_owned(),
    };
    let remedy = "give each join of the topic the same log, or close the topic first";
    Err(Error::argument("log.path", format!("{} is given, but the topic is open {open}; {remedy}", given.display())))
}

/// The paths count too, since the open log's file may have been deleted.
fn is_same_file(given: &Path, open: &Path) -> bool {
    let identity = |path| disk::identity(path).ok().flatten();
    let is_same_path = std::path::absolute(given).is_ok_and(|given| given == open);
    is_same_path || identity(given).is_some_and(|given| Some(given) == identity(open))
}
