//! A seed draws a managed topic's traffic, commands and faults. `make simulate-access` runs many.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use dtt_core::{AccessList, Event, KeptHistory, Role, Ticket, Topic};
use rand::{random, random_bool, random_range};
use tokio::time::{Instant, sleep};

use super::model::*;
use crate::{
    machine::{Status, lock},
    script::*,
    world::*,
};

const STAYING: [usize; 3] = [ADMIN, WRITER, READER];

struct Actor {
    machine: Machine,
    ticket: Ticket,
    ignored: &'static [&'static str],
    peer: Option<Peer>,
    /// Set once its present process has joined.
    topic: Arc<Mutex<Option<Topic>>>,
}

struct Team {
    actors: Vec<Actor>,
    model: Arc<Mutex<Model>>,
}

fn index(content: &[u8]) -> usize {
    u32::from_le_bytes(*content.first_chunk().unwrap()) as usize
}

/// The program of every member.
async fn observe(who: usize, topic: Topic, model: Arc<Mutex<Model>>) {
    let (mut events, Ok(mut requests)) = (topic.subscribe(), topic.requests()) else { return };
    while let Ok(list) = topic.access() {
        let version = list.version;
        lock(&model).installed(who, list);
        tokio::select! {
            biased;
            _ = topic.access_after(version) => {}
            Some(request) = requests.next() => lock(&model).received(who, index(&request.content), Some(request.author)),
            Some(event) = events.next() => match event {
                Event::Received(it) if it.delivered_from != lock(&model).ids[who] => lock(&model).received(who, index(&it.content), Some(it.delivered_from)),
                Event::NeighborUp(peer) => lock(&model).neighbor(who, peer),
                _ => {}
            },
        }
    }
}

impl Team {
    async fn found(world: &mut World) -> Self {
        let machines: Vec<_> = (0..=NEWCOMER).map(|_| Machine::new(world)).collect();
        let (ticket, neighbors) = (Ticket::managed(machines[OWNER].id()), random_range(3..6));
        let model = Arc::new(
            Model { ids: machines.iter().map(Machine::id).collect(), is_stolen: random(), ..Model::default() }.into(),
        );
        let actor = |mut machine: Machine| {
            machine.neighbors = neighbors;
            Actor { machine, ticket: ticket.clone(), ignored: &[], peer: None, topic: Arc::default() }
        };
        let mut team = Self { actors: machines.into_iter().map(actor).collect(), model };
        team.ignore(READER, &["role"]);
        team.ignore(STRANGER, &["role", "admission"]);
        team.start(OWNER).await;
        for (who, role) in
            [(ADMIN, Role::Admin), (WRITER, Role::Writer), (READER, Role::Reader), (VICTIM, Role::Writer)]
        {
            team.actors[who].ticket = team.invite(role, 60.0).await;
            team.start(who).await;
        }
        team.start(STRANGER).await;
        sleep(seconds(5.0)).await;
        team
    }

    fn member(&self, who: usize) -> Option<Member> {
        let Actor { peer, topic, .. } = &self.actors[who];
        Some(Member {
            peer: peer.clone().filter(|it| it.process.status() == Status::Running)?,
            topic: lock(topic).clone()?,
        })
    }

    fn list(&self, who: usize) -> AccessList {
        self.member(who).unwrap().topic.access().unwrap()
    }

    async fn invite(&self, role: Role, lifetime: f64) -> Ticket {
        self.member(OWNER).unwrap().call(|it| async move { it.invite(role, seconds(lifetime)).await.unwrap() }).await
    }

    fn ignore(&mut self, who: usize, rules: &'static [&'static str]) {
        self.actors[who].ignored = rules;
        self.actors[who].peer.iter().for_each(|peer| *lock(&peer.process.ignored) = rules);
    }

    fn kill(&mut self, who: usize) {
        self.actors[who].peer.take().iter().for_each(|peer| peer.process.set_status(Status::Killed));
        let mut disk = lock(&self.actors[who].machine.disk);
        disk.crash = None;
        disk.lose_power();
    }

    async fn start(&mut self, who: usize) {
        if self.member(who).is_some() {
            return;
        }
        self.kill(who);
        let actor = &mut self.actors[who];
        actor.topic = Arc::default();
        let peer = actor.peer.insert(actor.machine.start().await);
        *lock(&peer.process.ignored) = actor.ignored;
        let (node, ticket, slot, model) =
            (peer.node.clone(), actor.ticket.clone(), actor.topic.clone(), self.model.clone());
        // The reader changes its log between runs, and has to remember by its folder.
        let options = match who {
            READER => with_options(&format!("log.path=/log{}", random_range(0..2))).access_dir("/state".into()),
            _ => with_log(),
        };
        let process = peer.process.clone();
        drop(peer.run(async move {
            match node.accept(&ticket, options).await {
                Ok(topic) => {
                    *lock(&slot) = Some(topic.clone());
                    observe(who, topic, model).await;
                }
                Err(error) => assert!(GUESTS.contains(&who) || process.status() == Status::Killed, "{who}: {error}"),
            }
        }));
        sleep(seconds(0.1)).await;
    }

    /// Publishes, or sends a request.
    fn send(&self, author: usize, to: Option<usize>) {
        let (Some(member), model) = (self.member(author), self.model.clone()) else { return };
        let (index, to) = (lock(&model).sent.len(), to.map(|it| self.actors[it].machine.id()));
        lock(&model).sent.push(Sent { author, at: Instant::now(), is_request: to.is_some(), is_flushed: false });
        let content = numbered(index as u32..index as u32 + 1, if random_bool(0.1) { 6000 } else { 4 }).remove(0);
        drop(member.call(|topic| async move {
            if let Some(to) = to {
                drop(topic.request(to, content, seconds(5.0)).await);
            } else if topic.broadcast(content).await.is_ok() && topic.flush().await.is_ok() {
                lock(&model).sent[index].is_flushed = true;
            }
        }));
    }

    /// Begins a removal, and gives whether it succeeded.
    fn remove(&self, by: usize, who: usize) -> Option<impl Future<Output = bool> + use<>> {
        let (id, model) = (self.actors[who].machine.id(), self.model.clone());
        let history = if lock(&model).is_stolen { KeptHistory::OwnerOnly } else { KeptHistory::Reachable };
        Some(self.member(by)?.call(move |topic| async move {
            let removal = topic.remove_with(id, history, seconds(60.0)).await;
            if who == VICTIM && removal.as_ref().is_ok_and(|it| !it.is_pending) {
                lock(&model).collected.get_or_insert_with(Instant::now);
            }
            let is_done = removal.is_ok();
            assert!(!is_done || by <= ADMIN && topic.access().unwrap().removed.contains(&id));
            is_done
        }))
    }

    fn partition(&self, side: &[usize]) {
        self.actors[OWNER].machine.network.partition(side.iter().copied().collect());
    }

    async fn stored(&self, who: usize) -> BTreeSet<usize> {
        let events = self.member(who).unwrap().stored_after(0).await.into_iter();
        let indexes =
            events.filter_map(|it| if let Event::Received(it) = it { Some(index(&it.content)) } else { None });
        indexes.inspect(|index| lock(&self.model).received(who, *index, None)).collect()
    }

    async fn step(&mut self, removes: bool) {
        let who = random_range(0..NEWCOMER);
        match random_range(0..20) {
            0 => self.partition(&(0..NEWCOMER).filter(|_| random()).collect::<Vec<_>>()),
            1 => self.partition(&[]),
            2 => self.kill(who),
            3..=5 => self.start(who).await,
            6 | 7 => {
                let Actor { machine, peer, .. } = &self.actors[if random() { OWNER } else { who }];
                lock(&machine.disk).crash = peer.as_ref().map(|it| (random_range(0..30), it.process.clone()));
            }
            8..=10 if removes => drop(self.remove(random_range(OWNER..=WRITER), VICTIM)),
            11 => self.send(random_range(VICTIM..=STRANGER), Some(who)),
            12 => self.send(who, Some(random_range(VICTIM..=STRANGER))),
            13 => self.start(OWNER).await,
            _ => self.send(who, None),
        }
        sleep(seconds([0.005, 0.05, 0.3, 3.0][random_range(0..4)])).await;
    }

    /// Ends all faults, and waits until these members are connected without the victim. Within seconds, they have one list.
    async fn converge(&mut self, members: &[usize]) -> AccessList {
        self.partition(&[]);
        self.actors.iter().for_each(|actor| lock(&actor.machine.disk).crash = None);
        for who in members {
            self.start(*who).await;
        }
        let (begin, mut connected_for) = (Instant::now(), 0);
        while connected_for < 15 {
            assert!(begin.elapsed() < seconds(600.0), "the members do not meet");
            sleep(seconds(1.0)).await;
            let mut reached = BTreeSet::from([members[0]]);
            for _ in 0..NEWCOMER {
                let near: Vec<_> =
                    reached.iter().filter_map(|it| self.member(*it)).flat_map(|it| it.topic.neighbors()).collect();
                reached
                    .extend((0..=NEWCOMER).filter(|it| *it != VICTIM && near.contains(&self.actors[*it].machine.id())));
            }
            connected_for = if members.iter().all(|it| reached.contains(it)) { connected_for + 1 } else { 0 };
        }
        members.iter().for_each(|who| assert_eq!(self.list(*who), self.list(members[0]), "convergence of {who}"));
        self.list(members[0])
    }

    /// An admin has the owner collect from these keepers. The newcomer then gets all that they hold of the victim.
    async fn collect(&self, keepers: [usize; 3]) {
        let mut held = BTreeSet::new();
        for who in keepers {
            held.extend(self.stored(who).await.into_iter().filter(|it| lock(&self.model).sent[*it].author == VICTIM));
        }
        {
            // This call makes the victim's late messages valid on purpose.
            let model = &mut *lock(&self.model);
            (model.is_stolen, model.collected) = (false, None);
        }
        let (victim, ids) = (self.actors[VICTIM].machine.id(), keepers.map(|it| self.actors[it].machine.id()));
        let removal = self.member(ADMIN).unwrap().call(|it| async move { it.collect_history(victim, &ids).await });
        let removal = removal.await.unwrap();
        assert!(removal.unanswered.is_empty() && removal.kept >= held.len() as u64, "history: {removal:?} of {held:?}");
        sleep(seconds(15.0)).await;
        let stored = self.stored(NEWCOMER).await;
        assert!(stored.is_superset(&held), "history: the newcomer lacks {:?}", held.difference(&stored));
    }

    /// The owner removes the reader, is restored from a backup, and makes another change on the writer's side of a partition.
    async fn fork(&mut self) {
        [VICTIM, STRANGER, GUESTS[0], GUESTS[1]].into_iter().for_each(|who| self.kill(who));
        self.kill(WRITER);
        let backup = lock(&self.actors[OWNER].machine.disk).backup();
        assert!(self.remove(ADMIN, READER).unwrap().await);
        self.kill(OWNER);
        lock(&self.actors[OWNER].machine.disk).restore(&backup);
        lock(&self.model).lists.remove(&OWNER);
        self.partition(&[OWNER, WRITER]);
        self.start(OWNER).await;
        let (key, roles) = (dtt_core::generate_secret_key().public(), [Role::Reader, Role::Writer]);
        for role in roles.into_iter().skip(random_range(0..2)) {
            self.member(OWNER).unwrap().call(|it| async move { it.grant(&[key], role).await.unwrap() }).await;
        }
        self.start(WRITER).await;
        while self.list(WRITER).role(key).is_none() {
            sleep(seconds(1.0)).await;
        }
        self.kill(OWNER);
        for (members, role) in [([ADMIN, WRITER, NEWCOMER], None), ([ADMIN, WRITER, OWNER], Some(Role::Writer))] {
            let list = self.converge(&members).await;
            assert_eq!((list.has_conflict, list.role(key), list.removed.len()), (role.is_none(), role, 2), "fork");
        }
    }
}

#[test]
fn the_guarantees_hold_under_faults() {
    simulate_seeds(0..4, async |mut world| {
        let mut team = Team::found(&mut world).await;
        let (is_expired, is_canceled) = (random_bool(0.1), random_bool(0.1));
        let invitation = team.invite(Role::Writer, if is_expired { 1.0 } else { 3600.0 }).await;
        GUESTS.into_iter().for_each(|guest| team.actors[guest].ticket = invitation.clone());
        if is_canceled {
            team.member(ADMIN)
                .unwrap()
                .call(|it| async move { it.cancel_invitation(&invitation).await.unwrap() })
                .await;
        }
        team.send(VICTIM, None);
        sleep(seconds(2.0)).await;
        let writer_is_away = random();
        for step in 0..60 {
            if step == 15 {
                team.ignore(VICTIM, &["role", "admission"]);
            }
            if step == 15 && writer_is_away {
                team.kill(WRITER);
            }
            if step == 40 && writer_is_away {
                team.partition(&[WRITER, VICTIM]);
                team.start(VICTIM).await;
                team.start(WRITER).await;
            }
            team.step(step >= 15).await;
        }
        team.kill(OWNER);
        team.converge(&STAYING).await;
        team.converge(&[OWNER, ADMIN, WRITER, READER]).await;
        team.start(VICTIM).await;
        assert!(team.remove(OWNER, VICTIM).unwrap().await);
        for who in 0..NEWCOMER {
            sleep(seconds(0.001)).await;
            team.send(who, None);
        }
        team.actors[NEWCOMER].ticket = team.invite(Role::Reader, 60.0).await;
        let all = [OWNER, ADMIN, WRITER, READER, NEWCOMER];
        for guest in GUESTS {
            team.start(guest).await;
        }
        let list = team.converge(&all).await;
        assert_eq!(list.members.len() - all.len(), usize::from(!is_expired && !is_canceled), "single use");
        for who in all {
            let stored = team.stored(who).await;
            for (index, sent) in lock(&team.model).sent.iter().enumerate() {
                let is_owed = index == 0 || sent.is_flushed && sent.author <= WRITER;
                assert!(!is_owed || stored.contains(&index), "progress: {who} lacks {index} of {}", sent.author);
            }
        }
        team.stored(VICTIM).await;
        let refused = team.member(NEWCOMER).unwrap().topic.stats().messages_refused.scope;
        assert_eq!(refused, 0, "voided messages were sent");
        if random() {
            team.collect(STAYING).await;
        }
        if random_bool(0.3) {
            team.fork().await;
        }
    });
}
