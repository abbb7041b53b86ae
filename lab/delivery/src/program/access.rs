//! What a program does on a managed topic.

use std::time::Duration;

use dtt_core::{EndpointId, ErrorKind, KeptHistory, Role, Topic};
use tokio::time::{sleep, timeout};

use super::Program;
use crate::{
    machine::lock,
    scenario::{Conduct, Invitation},
    trace::{List, Removal, Report},
    values::Occasion,
};

/// How long the owner waits for a removed writer's messages.
const COLLECTING: Duration = Duration::from_secs(30);
/// A long campaign has to reach each. A stranger's message is not among them, since it waits for a neighbor.
pub(crate) const ACCESS_PATHS: [&str; 2] = ["reader_published", "guest_admitted"];

impl Program {
    /// A full disk refuses the change.
    pub(super) async fn admit_members(&self, topic: &Topic) {
        while let Ok(list) = topic.access() {
            let is_new = |key: &EndpointId| list.role(*key).is_none() && !list.removed.contains(key);
            let mut is_done = true;
            for role in [Role::Writer, Role::Reader, Role::Admin] {
                let new = Vec::from_iter(self.grants.iter().filter(|it| it.1 == role).map(|it| it.0).filter(is_new));
                is_done &= new.is_empty() || topic.grant(&new, role).await.is_ok();
            }
            if is_done {
                return;
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// A member of a managed topic has to get the access list first.
    pub(super) fn may_publish(&self, topic: &Topic) -> bool {
        !topic.lacks_access_list() && topic.access().ok().is_none_or(|list| list.role(self.key.public()).is_some())
    }

    /// Notes when the node first knows of a removal, which may be its own.
    pub(super) async fn note_removal(&self, topic: &Topic) {
        let mut list = topic.access();
        while let Ok(known) = &list
            && known.removed.is_empty()
        {
            list = topic.access_after(known.version).await;
        }
        if list.err().is_none_or(|error| error.kind() == ErrorKind::Refused) {
            lock(&self.trace).processes[self.process].knows_removal = Some(self.start.elapsed());
        }
    }

    pub(super) async fn note_lists(&self, topic: &Topic) {
        if self.member.conduct == Conduct::Guest {
            self.network.count("guest_admitted");
        }
        let mut list = topic.access();
        while let Ok(known) = list {
            let version = known.version;
            let members = known.members.iter().map(|(key, _)| *key).collect();
            lock(&self.trace).processes[self.process].lists.push(List { version, members, removed: known.removed });
            list = topic.access_after(version).await;
        }
    }

    /// If a fault makes a call fail, the guests stay away.
    pub(super) async fn invite(&self, topic: &Topic, invitation: Invitation) {
        let lifetime = Duration::from_secs(if invitation == Invitation::Expired { 1 } else { 86_400 });
        let Ok(ticket) = topic.invite(Role::Writer, lifetime).await else { return };
        match invitation {
            Invitation::Valid => {}
            Invitation::Expired => sleep(2 * lifetime).await,
            Invitation::Canceled => {
                if topic.cancel_invitation(&ticket).await.is_err() {
                    return;
                }
            }
        }
        lock(&self.trace).invitation = Some((invitation, ticket));
    }

    /// The message stays out of the trace, so the checker fails any member that delivers it.
    pub(super) async fn publish_forbidden(&self, topic: &Topic, size: usize) {
        let path = if self.member.conduct == Conduct::Stranger { "stranger_published" } else { "reader_published" };
        // A stranger without neighbors would wait for one.
        if timeout(Duration::from_secs(1), topic.post(vec![0; size])).await.is_ok_and(|posted| posted.is_ok()) {
            self.network.count(path);
        }
    }

    pub(super) async fn remove(&self, topic: &Topic, member: usize, key: EndpointId, history: KeptHistory) {
        let (process, began) = (self.process, self.start.elapsed());
        lock(&self.trace).removal = Some(Removal { member, key, history, process, began, report: None });
        self.note_table(topic, Occasion::BeforeRemoval);
        let report = topic.remove_with(key, history, COLLECTING).await.ok();
        let report = report.map(|it| Report { kept: it.kept, unanswered: it.unanswered, is_pending: it.is_pending });
        if let Some(removal) = &mut lock(&self.trace).removal {
            removal.report = report.map(|report| (self.start.elapsed(), report));
        }
    }
}
