//! Clients in a DHT of many nodes, with counted packets.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, HashSet},
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use super::nodes::{Model, Nodes};
use crate::dht::proto::{Effort, Item, Kad, Output, Place, Refusal, Urgency};

pub(super) struct World {
    pub(super) nodes: Nodes,
    pub(super) now: Duration,
    /// What the clients' link adds to each round trip.
    pub(super) delay: Duration,
    /// Nodes that answer nothing for now, and nodes that answer only `find_node`.
    pub(super) down: HashSet<SocketAddr>,
    pub(super) bep5_only: HashSet<SocketAddr>,
    /// Nodes whose answers take three seconds longer for now.
    pub(super) slow: HashSet<SocketAddr>,
    clients: Vec<Client>,
    /// Answers in progress.
    answers: BinaryHeap<Reverse<Response>>,
    last: u64,
}

/// When it comes, its number, to which client, from whom, and what it says.
type Response = (Duration, u64, usize, SocketAddr, Vec<u8>);

struct Client {
    kad: Kad,
    ip: IpAddr,
    sent: Vec<(Duration, SocketAddr)>,
    events: Vec<(Duration, Output)>,
}

impl World {
    pub(super) fn new(model: Model, seed: u64) -> Self {
        Self {
            nodes: Nodes::new(model, seed),
            now: Duration::ZERO,
            delay: Duration::ZERO,
            down: HashSet::new(),
            bep5_only: HashSet::new(),
            slow: HashSet::new(),
            clients: Vec::new(),
            answers: BinaryHeap::new(),
            last: 0,
        }
    }

    /// Adds a client that asks from this address.
    pub(super) fn client(&mut self, ip: [u8; 4]) -> usize {
        let mut kad = Kad::new(Duration::from_secs(1), [self.clients.len() as u8; 32]);
        kad.enter_by(self.nodes.entries());
        self.clients.push(Client { kad, ip: IpAddr::from(ip), sent: Vec::new(), events: Vec::new() });
        self.clients.len() - 1
    }

    pub(super) fn kad(&mut self, client: usize) -> &mut Kad {
        &mut self.clients[client].kad
    }

    pub(super) fn meet(&mut self, client: usize) {
        self.clients[client].kad.meet(self.now);
        self.deliver(client);
    }

    pub(super) fn read(&mut self, client: usize, place: &Place, urgency: Urgency) -> u64 {
        self.look(client, place, urgency, Effort::Full)
    }

    pub(super) fn look(&mut self, client: usize, place: &Place, urgency: Urgency, effort: Effort) -> u64 {
        let now = self.now;
        let number = self.clients[client].kad.read(place.clone(), urgency, effort, now);
        self.deliver(client);
        number
    }

    pub(super) fn cancel(&mut self, client: usize, number: u64) {
        self.clients[client].kad.cancel(number, self.now);
        self.deliver(client);
    }

    pub(super) fn store(&mut self, client: usize, item: &Item, urgency: Urgency) -> u64 {
        let now = self.now;
        let number = self.clients[client].kad.store(item.clone(), Vec::new(), None, urgency, now);
        self.deliver(client);
        number
    }

    /// Reads an item and waits for the end. Returns how many packets it took, and whether the item was found.
    pub(super) fn read_now(&mut self, client: usize, place: &Place) -> (usize, bool) {
        let before = self.clients[client].sent.len();
        let number = self.read(client, place, Urgency::Rest);
        let mut found = false;
        loop {
            for (_, event) in self.events(client) {
                match event {
                    Output::Found(of, _) if of == number => found = true,
                    Output::Searched(of, _) if of == number => {
                        return (self.clients[client].sent.len() - before, found);
                    }
                    _ => {}
                }
            }
            assert!(self.step(self.now + Duration::from_secs(60)), "the search does not end");
        }
    }

    /// Stores an item and waits for the end.
    pub(super) fn store_now(&mut self, client: usize, item: &Item) -> Result<usize, Refusal> {
        let number = self.store(client, item, Urgency::Rest);
        loop {
            for (_, event) in self.events(client) {
                match event {
                    Output::Stored(of, nodes) if of == number => return Ok(nodes),
                    Output::NotStored(of, refusal) if of == number => return Err(refusal),
                    _ => {}
                }
            }
            assert!(self.step(self.now + Duration::from_secs(60)), "the store does not end");
        }
    }

    /// What has come out since the last call, and when.
    pub(super) fn events(&mut self, client: usize) -> Vec<(Duration, Output)> {
        std::mem::take(&mut self.clients[client].events)
    }

    /// The packets that a client has sent.
    pub(super) fn sent(&self, client: usize) -> &[(Duration, SocketAddr)] {
        &self.clients[client].sent
    }

    /// Goes on to the next occurrence, or to `until` if there is none before.
    pub(super) fn step(&mut self, until: Duration) -> bool {
        let now = self.now;
        let deadlines = self.clients.iter_mut().enumerate();
        let deadline = deadlines.filter_map(|(client, of)| Some((of.kad.deadline(now)?, client))).min();
        let answer = self.answers.peek().map(|Reverse((at, ..))| *at);
        let next = deadline.map(|(at, _)| at).into_iter().chain(answer).min();
        let Some(next) = next.filter(|next| *next <= until) else {
            self.now = until;
            return false;
        };
        self.now = next.max(now);
        if answer.is_some_and(|at| at <= self.now) {
            let Some(Reverse((_, _, client, from, packet))) = self.answers.pop() else { return false };
            self.clients[client].kad.receive(from, &packet, self.now);
            self.deliver(client);
        } else if let Some((_, client)) = deadline {
            self.clients[client].kad.pass(self.now);
            self.deliver(client);
        }
        true
    }

    pub(super) fn run(&mut self, until: Duration) {
        while self.step(until) {}
    }

    fn deliver(&mut self, client: usize) {
        while let Some(output) = self.clients[client].kad.next_output() {
            let Output::Send(to, packet) = output else {
                self.clients[client].events.push((self.now, output));
                continue;
            };
            self.clients[client].sent.push((self.now, to));
            let is_unsupported = || self.bep5_only.contains(&to) && !is_find_node(&packet);
            if self.down.contains(&to) || is_unsupported() {
                continue;
            }
            if let Some((time, answer)) = self.nodes.ask(to, &packet, self.clients[client].ip, self.now) {
                let time = time + Duration::from_secs(if self.slow.contains(&to) { 3 } else { 0 });
                self.last += 1;
                self.answers.push(Reverse((self.now + time + self.delay, self.last, client, to, answer)));
            }
        }
    }
}

fn is_find_node(packet: &[u8]) -> bool {
    let method = b"1:q9:find_node";
    packet.windows(method.len()).any(|part| part == method)
}
