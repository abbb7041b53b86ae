//! Pausing, suspending and syncing. Calls say which mode they want, and one task changes the mode. So the latest call wins, and a
//! caller that stops waiting leaves nothing half done.

use std::{net::SocketAddr, pin::pin, sync::Weak, time::Duration};

use futures_util::{
    FutureExt,
    future::{BoxFuture, OptionFuture, join_all, select},
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Inner, Node};
use crate::{
    base::{
        error::{Error, Result},
        sync_report::{SyncOutcome, SyncReport},
        task,
        time::{Instant, sleep, timeout},
    },
    dht::Dht,
    node::{closing::is_taken, timers},
    topic::{SyncEnd, Topic, TopicSync, Wake, WeakTopic},
};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Active,
    Paused,
    Suspended,
}

#[derive(Debug, Clone, Copy, Default)]
struct Wanted {
    /// What the program has asked for last.
    mode: Mode,
    /// The syncs in progress, which keep the node active, and how often a call has ended them all.
    syncs: usize,
    interruptions: u64,
    /// The generation, which grows with each change.
    number: u64,
}

/// Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Activity {
    wanted: watch::Sender<Wanted>,
    /// The generation that the task has applied last.
    done: watch::Sender<u64>,
    /// Up to this generation, the task must not wait for peers, since a `sync` is about to reach its time limit.
    urgent: watch::Sender<u64>,
}

impl Activity {
    fn change(&self, change: impl FnOnce(&mut Wanted)) -> Wanted {
        let mut after = Wanted::default();
        self.wanted.send_modify(|wanted| {
            change(wanted);
            after = *wanted;
        });
        after
    }

    /// Ready once the change to this generation must not wait for peers any longer.
    async fn hurry(&self, number: u64) {
        let _ = self.urgent.subscribe().wait_for(|urgent| *urgent >= number).await;
    }
}

impl Wake for Activity {
    fn while_active<'a>(&'a self, work: BoxFuture<'a, ()>) -> BoxFuture<'a, ()> {
        async move {
            let syncing = Syncing::begin(self);
            tokio::select! {
                biased;
                () = syncing.interrupted() => {}
                () = work => {}
            }
        }
        .boxed()
    }
}

/// What a call of `sync` does with the outcomes that are reported only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reports {
    Take,
    Leave,
}

/// Keeps the node active until it is dropped.
struct Syncing<'a>(&'a Activity, Wanted);

impl<'a> Syncing<'a> {
    fn begin(activity: &'a Activity) -> Self {
        let begin = |wanted: &mut Wanted| {
            wanted.number += u64::from(wanted.mode != Mode::Active && wanted.syncs == 0);
            wanted.syncs += 1;
        };
        Self(activity, activity.change(begin))
    }

    async fn interrupted(&self) {
        let _ = self.0.wanted.subscribe().wait_for(|wanted| wanted.interruptions != self.1.interruptions).await;
    }
}

impl Drop for Syncing<'_> {
    fn drop(&mut self) {
        self.0.change(|wanted| {
            if wanted.interruptions == self.1.interruptions {
                wanted.syncs -= 1;
                wanted.number += u64::from(wanted.mode != Mode::Active && wanted.syncs == 0);
            }
        });
    }
}

impl Node {
    /// Pauses the node: until [`Node::resume`], no topic of the node looks anything up, publishes, or dials of its own
    /// accord. Its connections still send packets: [`Node::suspend`] ends those, too.
    ///
    /// Neighbors stay, as long as the system lets packets through, and the node forgets nothing. It still does what the
    /// application asks for ([`Topic::broadcast`], [`Topic::join_peers`]). If the pause lasts for minutes, newcomers do
    /// not find the node, since its records grow old. Topics that are joined meanwhile start paused. Pausing twice is
    /// fine.
    pub async fn pause(&self) {
        self.inner.want(Mode::Paused).await;
    }

    /// Suspends the node, for an application that goes to the background. Until [`Node::resume`] it has no socket, sets no timer,
    /// and holds no lock on its `dir`, its logs or its `state_dir`, so another process may use them. Its neighbors are told.
    ///
    /// Handles and subscribers stay valid, and topics can be joined and closed. Broadcasts and requests wait for the node to resume, and
    /// fail with `TIMEOUT` after their usual time: then nothing was sent. Subscribers with a cursor wait, too, for what is not in
    /// memory. What was published and has not left yet goes out after the suspension; [`Node::sync`] sends it before.
    ///
    /// After a signed broadcast on a version 2 topic without a log, the call waits up to 0.5 s until a neighbor has the message. If the
    /// program has called [`Node::endpoint`], an unanswered dial delays the call by up to 3 s. The call goes on if the caller stops
    /// waiting. Of this call, [`Node::pause`] and [`Node::resume`], the latest one wins.
    pub async fn suspend(&self) {
        self.inner.want(Mode::Suspended).await;
    }

    /// Ends a pause or a suspension: topics without neighbors look for one at once and fetch what they have missed, the node publishes
    /// its records again, and the sockets check the network as after [`Node::network_changed`]. On an active node, it does the same
    /// as [`Node::network_changed`].
    ///
    /// A node that cannot bind its sockets again stays suspended, and tries again with backoff. So does a node on whose `dir` another
    /// node runs. If another process has a topic's log,
    /// broadcasts on that topic fail with `SYSTEM` until it lets go. Then the topic handles what that process has written.
    pub async fn resume(&self) {
        self.inner.want(Mode::Active).await;
    }

    /// Sends what is pending and fetches what is missing, on all topics.
    ///
    /// It returns true when that is done. It returns false only if calling again can help: after `limit`, after a pause,
    /// or if the only keeper has gone away meanwhile. [`Node::sync_report`] has the details.
    ///
    /// # Errors
    ///
    /// - `Lost`: a message or a value of this node may be lost. Only one call reports that, so publish the data again.
    /// - `Refused`: a table of values is full, on this node or on all responding members.
    /// - `System`: a log cannot be written.
    /// - `Closed`: the node or one of its topics is closed.
    pub async fn sync(&self, limit: Duration) -> Result<bool> {
        Ok(self.sync_or_fail(limit).await? == SyncOutcome::Complete)
    }

    /// Not for programs: [`Node::sync`] for a binding that says why the call is false.
    #[doc(hidden)]
    pub async fn sync_or_fail(&self, limit: Duration) -> Result<SyncOutcome> {
        match self.run_sync(limit, Reports::Take).await? {
            (_, Some(error)) => Err(error),
            (report, None) => Ok(report.outcome),
        }
    }

    /// Sends what is pending and fetches what is missing, on all topics, and reports the outcome.
    ///
    /// It returns with the outcome `Complete` once the node has caught up with the responding members, and its new
    /// messages and values are confirmed. That covers the broadcasts and writes that were begun before the call.
    /// Otherwise it ends after `limit`, or earlier if it cannot finish. A topic without another member is never
    /// complete.
    ///
    /// Call it again after `TimedOut`, `Interrupted` or `KeeperLost`. Do not repeat it blindly: only one call reports
    /// `MessagesLost`, and the next can be complete without those messages. [`SyncOutcome`] has the other outcomes.
    ///
    /// A member that has a message only in memory can complete the call too. [`SyncReport::keeper_answered`] says
    /// whether a keeper has answered on every topic, and is true even if that keeper has declined the message. So
    /// delete your own copy only after [`crate::Topic::confirm`] has succeeded for one or more stores, or after a
    /// complete call with `delivery.keepers` set to keepers other than this node.
    /// That call covers only the messages published since the last call that was complete or reported a loss. It
    /// covers messages of earlier runs only if the node has an intact log.
    ///
    /// A paused or suspended node is active meanwhile, and is paused or suspended again within the time limit. The call
    /// reserves the last 0.5 s for that, or a quarter of a limit below 2 s. Only a slow disk or processor makes it end
    /// later. Calls may overlap, and a canceled call changes nothing for the others.
    ///
    /// # Errors
    ///
    /// - `Closed`: the node is closed. An incomplete outcome is no error.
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
    /// # let folder = std::env::temp_dir().join(format!("dtt-{}", alice.id()));
    /// # std::fs::create_dir(&folder)?;
    /// let log = LogConfig::builder().path(Some(folder.join("bob.log"))).build();
    /// let with_log = JoinOptions::default().config(TopicConfig::builder().log(log).build());
    /// let _keeper = bob.join("home", "our secret", with_log).await?;
    /// let delivery = DeliveryConfig::builder().keepers(vec![bob.id()]).build();
    /// let with_keeper = JoinOptions::default().config(TopicConfig::builder().delivery(delivery).build());
    /// let hers = alice.join("home", "our secret", with_keeper).await?;
    /// hers.broadcast("door open").await?;
    ///
    /// let report = loop {
    ///     let report = alice.sync_report(Duration::from_secs(30)).await?;
    ///     match report.outcome {
    ///         SyncOutcome::TimedOut | SyncOutcome::Interrupted | SyncOutcome::KeeperLost => continue,
    ///         _ => break report,
    ///     }
    /// };
    /// assert_eq!(report.outcome, SyncOutcome::Complete);
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # std::fs::remove_dir_all(folder)?;
    /// # Ok(()) }
    /// ```
    pub async fn sync_report(&self, limit: Duration) -> Result<SyncReport> {
        Ok(self.run_sync(limit, Reports::Take).await?.0)
    }

    /// Not for programs: [`Node::sync_report`] for a binding that shows the result to nobody. The program's next call still reports a loss.
    #[doc(hidden)]
    pub async fn sync_unattended(&self, limit: Duration) -> Result<SyncReport> {
        Ok(self.run_sync(limit, Reports::Leave).await?.0)
    }

    /// Also returns the error that [`Node::sync`] gives for the outcome.
    async fn run_sync(&self, limit: Duration, reports: Reports) -> Result<(SyncReport, Option<Error>)> {
        let inner = &self.inner;
        let begin = Instant::now();
        let on_own_link = inner.gossip.peers().own_link().begin_sync();
        let syncing = Syncing::begin(&inner.activity);
        let is_in_background = syncing.1.mode != Mode::Active;
        let reserve = if is_in_background { timers::SYNC_RESERVE.min(limit / 4) } else { Duration::ZERO };
        let mut topics = Vec::new();
        let sync = async {
            for topic in inner.topics_to_sync().await {
                topics.push(topic.begin_sync());
            }
            inner.done(syncing.1.number).await;
            let mut runs = Vec::new();
            for topic in &mut topics {
                runs.push(topic.run());
            }
            join_all(runs).await;
            SyncEnd::AllTopicsDone
        };
        let end = tokio::select! {
            biased;
            () = syncing.interrupted() => SyncEnd::Interrupted,
            end = timeout(limit - reserve, Box::pin(sync)) => end.unwrap_or(SyncEnd::TimedOut),
        };
        on_own_link.end(matches!(end, SyncEnd::TimedOut));
        drop(syncing);
        inner.settle((limit - reserve / 2).saturating_sub(begin.elapsed())).await;
        if self.is_closed() {
            return Err(Error::Closed("the node"));
        }

        let report @ SyncReport { outcome, .. } = TopicSync::report(&topics, end);
        if reports == Reports::Take {
            // No other call may begin while it is open whether this one reports a loss.
            let _topics = OptionFuture::from((outcome == SyncOutcome::MessagesLost).then(|| inner.topics.lock())).await;
            Box::pin(TopicSync::accept(&topics, outcome)).await;
        }
        Ok((report, TopicSync::error(&topics, outcome)))
    }

    /// Whether the node is paused or suspended.
    pub fn is_paused(&self) -> bool {
        self.inner.endpoint.mode().is_paused()
    }

    /// Whether the node is suspended.
    pub fn is_suspended(&self) -> bool {
        self.inner.endpoint.mode().is_suspended()
    }
}

/// Changes the mode as the calls want it, until the node closes.
pub(crate) async fn follow(node: Weak<Inner>, activity: Activity, closes: CancellationToken) {
    let mut wanted = activity.wanted.subscribe();
    let mut done = 0;
    // Where the node was bound before it was suspended, and when it tries again to bind there.
    let mut sockets = Vec::new();
    let mut backoff = None;

    loop {
        tokio::select! {
            biased;
            () = closes.cancelled() => return,
            _ = wanted.wait_for(|wanted| wanted.number > done) => {}
            Some(()) = OptionFuture::from(backoff.map(sleep)) => {}
        }

        let Some(node) = node.upgrade() else { return };
        let Wanted { mode, syncs, number, .. } = *wanted.borrow();
        let mode = if syncs > 0 { Mode::Active } else { mode };
        backoff = match Box::pin(node.enter(mode, number, &mut sockets)).await {
            Ok(()) => None,
            Err(error) if backoff.is_none() => {
                tracing::warn!(target: "dtt::node", %error, "the node stays suspended, and tries again");
                Some(timers::REBIND_BACKOFF.first)
            }
            // The other process, such as an app's extension, may end at any moment, and asking for a lock costs little.
            Err(error) if error.is_log_locked() => backoff,
            Err(error) => {
                tracing::debug!(target: "dtt::node", %error, "resuming failed again");
                backoff.map(|backoff| timers::REBIND_BACKOFF.after(backoff))
            }
        };

        drop(node);
        done = number;
        activity.done.send_replace(done);
    }
}

impl Inner {
    /// A topic that has closed by itself fails one call, and each call that would otherwise be complete for lack of topics. A topic that
    /// waits for an acknowledgment holds up no other topic.
    async fn topics_to_sync(&self) -> Vec<Topic> {
        let all = self.topics.lock().await;
        let mut topics: Vec<Topic> = all.values().flatten().filter_map(WeakTopic::upgrade_for_sync).collect();

        topics.retain(|topic| !topic.is_given_up());
        if topics.iter().any(Topic::stays_open) {
            topics.retain(|topic| !topic.is_close_reported() && !topic.is_closing_without_log());
        }
        topics
    }

    async fn want(&self, mode: Mode) {
        let wanted = self.activity.change(|wanted| {
            wanted.mode = mode;
            wanted.number += 1;
            if mode != Mode::Active {
                wanted.syncs = 0;
                wanted.interruptions += 1;
            }
        });
        self.done(wanted.number).await;
    }

    /// Waits until the task has acted on a change, or the node has closed.
    async fn done(&self, number: u64) {
        let mut done = self.activity.done.subscribe();
        self.token.run_until_cancelled(async { done.wait_for(|done| *done >= number).await.is_ok() }).await;
    }

    /// Waits until the task has acted on all changes so far. After `patience`, the task stops waiting for peers. It still releases the locks
    /// and the sockets first, since the system may end an app that keeps them in the background.
    async fn settle(&self, patience: Duration) {
        let number = self.activity.wanted.borrow().number;
        if timeout(patience, self.done(number)).await.is_err() {
            self.activity.urgent.send_modify(|urgent| *urgent = number.max(*urgent));
            self.done(number).await;
        }
    }

    /// `number` is the generation that asks for the mode.
    async fn enter(&self, mode: Mode, number: u64, sockets: &mut Vec<SocketAddr>) -> Result<()> {
        match (self.endpoint.mode().is_suspended(), mode) {
            (false, Mode::Active) => {
                self.gossip.peers().clear_all_backoffs();
                self.set_paused(false).await;
                self.endpoint.network_change().await;
            }
            (false, Mode::Paused) => self.set_paused(true).await,
            (false, Mode::Suspended) => *sockets = self.suspend(number).await,
            (true, Mode::Suspended) => {}
            (true, _) => {
                self.resume(sockets).await?;
                self.set_paused(mode == Mode::Paused).await;
            }
        }
        Ok(())
    }

    async fn set_paused(&self, paused: bool) {
        // A topic that is being opened has to be in the list first, or a suspension would miss its log.
        let topics = self.topics.lock().await;
        self.endpoint.mode().set_paused(paused);
        if let Some(lan) = &self.lan {
            lan.refresh();
        }
        drop(topics);
        if paused {
            self.close_dht_sockets().await;
        }
    }

    async fn close_dht_sockets(&self) {
        let mut clients = vec![self.dht.clone()];
        clients.extend(self.open_topics().await.iter().map(|topic| topic.dht().clone()));
        // A client that is still being opened may take long for that. The caller need not wait for it.
        let rest = task::spawn(async move { join_all(clients.iter().map(Dht::rest)).await });
        let _ = timeout(timers::RELEASE_GRACE, rest).await;
    }

    /// Returns where the node was bound.
    async fn suspend(&self, number: u64) -> Vec<SocketAddr> {
        self.set_paused(true).await;
        self.endpoint.mode().set_suspended(true);
        let topics = self.open_topics().await;

        let close_sockets = async {
            let hand_over = join_all(topics.iter().map(Topic::hand_over_drafts));
            select(hand_over, pin!(self.activity.hurry(number))).await;
            let sockets = self.renewal.suspend(self.given.get().is_some(), self.activity.hurry(number)).await;
            let begin = Instant::now();
            // The tasks of connections and dials hold the sockets until they have noticed the end.
            let is_bound = || self.given.get().is_none() && sockets.iter().copied().any(is_taken);
            while begin.elapsed() < timers::SUSPEND_TIMEOUT && (!topics.iter().all(Topic::is_at_rest) || is_bound()) {
                sleep(timers::SUSPEND_POLL_INTERVAL).await;
            }
            // A topic may have begun a lookup before it noticed the pause.
            self.close_dht_sockets().await;
            sockets
        };

        // The locks do not wait for the sockets: the system may suspend the process first.
        let unlock = async {
            join_all(topics.iter().map(|topic| topic.set_log_suspended(true))).await;
            if let Some(state) = &self.state {
                let to_save = state.clone();
                // A task of its own, since it panics if the system has no thread left for the disk.
                let _ = task::spawn(async move { to_save.save().await }).await;
                state.close();
            }
            self.unlock_folder();
        };

        let (sockets, ()) = tokio::join!(close_sockets, unlock);
        tracing::info!(target: "dtt::node", "node suspended");
        sockets
    }

    fn unlock_folder(&self) {
        if let Some(folder) = &self.folder {
            folder.unlock();
        }
    }

    async fn resume(&self, sockets: &[SocketAddr]) -> Result<()> {
        // Before the sockets, since the node that has the folder probably has this node's key too.
        if let Some(folder) = &self.folder {
            folder.lock().await?;
        }
        self.renewal.resume(sockets, &self.token).await.inspect_err(|_| self.unlock_folder())?;
        self.gossip.peers().clear_all_backoffs();
        if let Some(state) = self.state.clone() {
            let closes = self.token.clone();
            let reopen = async move {
                state.reopen().await;
                if closes.is_cancelled() {
                    state.close();
                }
            };
            let _ = task::spawn(reopen).await;
        }
        // Held until the end, or a topic that is joined meanwhile would keep its log suspended.
        let all = self.topics.lock().await;
        let topics: Vec<Topic> = all.values().flatten().filter_map(WeakTopic::upgrade).collect();
        join_all(topics.iter().map(|topic| topic.set_log_suspended(false))).await;
        self.endpoint.mode().set_suspended(false);
        tracing::info!(target: "dtt::node", "node resumed");
        Ok(())
    }
}
