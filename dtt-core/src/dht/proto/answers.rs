//! What becomes of the client's questions: answers, errors of the socket, and time-outs.

use std::{cmp::Reverse, net::SocketAddr, time::Duration};

use super::{
    Id, Kad, Outcome, Output, Request,
    packet::{Answer, Method, Reply},
    search::{Keeper, State},
};

/// An answer counts until so many time-outs have passed. It shows that the node is there, and how slow the link is.
const VERY_LATE: u32 = 4;

impl Kad {
    /// Takes in a packet.
    pub fn receive(&mut self, from: SocketAddr, packet: &[u8], now: Duration) {
        let Some(answer) = Answer::read(packet, from) else { return };
        // Only whoever was asked may answer.
        if self.requests.get(&answer.transaction).is_none_or(|request| request.to != from) {
            return;
        }
        let Some(request) = self.requests.remove(&answer.transaction) else { return };
        // Otherwise nodes that answer ever later could stretch the time-out without end.
        self.round_trips.add(now.saturating_sub(request.at).min(self.patience * VERY_LATE));
        if let Some(seen) = answer.seen_from {
            self.witnesses.add(from.ip(), seen, now);
            // A node's id has to fit its address (BEP 42). Whoever lies about the address brings about another id, which costs nothing.
            if !self.id.fits(seen.ip()) {
                self.id = Id::of_address(seen.ip(), &mut self.rng);
            }
        }
        match (&answer.content, request.method) {
            // The table is for nodes that keep items.
            (Some(Ok(_)), Method::FindNode) => self.table.note(Outcome::Answered, now),
            (Some(Ok(reply)), _) => self.table.answered(reply.id, from, answer.is_tolerant, now),
            // It lies, or does not know such questions.
            (_, Method::Get) => self.table.distrust(from, now),
            _ => {}
        }
        match (answer.content, request.method) {
            (Some(Ok(reply)), Method::Get) => self.found(request.job, from, reply, now),
            (Some(Ok(reply)), method) => {
                self.set(request.job, &from, method, State::Answered);
                self.follow(request.job, reply.nodes, now);
            }
            (content, method) => self.set(request.job, &from, method, State::Failed(content.and_then(Result::err))),
        }
        self.go_on(request.job, now);
        self.begin_next(now);
    }

    /// There is no way to a node that was asked. That says nothing about the node.
    pub fn unreachable(&mut self, to: SocketAddr, now: Duration) {
        let requests = self.requests.extract_if(|_, request| request.to == to);
        for Request { job: number, method, .. } in requests.map(|(_, request)| request).collect::<Vec<_>>() {
            self.set(number, &to, method, State::Failed(None));
            self.go_on(number, now);
        }
        self.begin_next(now);
    }

    fn found(&mut self, number: u64, from: SocketAddr, reply: Reply, now: Duration) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        let Some(search) = &mut job.search else { return };
        let gave = reply.item.is_some();
        if let Some(item) = reply.item.filter(|item| !search.seen.contains(item)) {
            if item.key != job.place.key || !item.is_signed(&job.place.salt) {
                search.set(&from, Method::Get, State::Failed(None));
                return self.table.distrust(from, now);
            }
            search.seen.push(item.clone());
            self.outputs.push_back(Output::Found(number, item));
        }
        search
            .answered(Keeper { id: Some(reply.id), address: from, token: reply.token.map(|token| (token, now)) }, gave);
        self.follow(number, reply.nodes, now);
    }

    /// Tells a search of the nodes that an answer names.
    fn follow(&mut self, number: u64, nodes: Vec<(Id, SocketAddr)>, now: Duration) {
        let Some(search) = self.jobs.get_mut(&number).and_then(|job| job.search.as_mut()) else { return };
        for (id, address) in nodes {
            search.add_named(id, address, self.table.is_suspected(&address, now));
        }
    }

    /// Lets the time pass. Packets that have come by then are to be taken in first.
    pub fn pass(&mut self, now: Duration) {
        while let Some(Reverse((_, transaction))) = self.limits.peek().copied().filter(|Reverse((at, _))| *at <= now) {
            self.limits.pop();
            let Some(request) = self.requests.get_mut(&transaction) else { continue };
            // Answers to other questions may have shown meanwhile that the link is slow.
            let silent = request.at + self.round_trips.patience(self.patience);
            if request.limits == 1 && silent > now {
                self.limits.push(Reverse((silent, transaction)));
                continue;
            }
            request.limits += 1;
            let (number, to, method, limits) = (request.job, request.to, request.method, request.limits);
            if limits > 2 {
                self.requests.remove(&transaction);
                continue;
            }
            let next = if limits == 1 { silent } else { request.at + (silent - request.at) * VERY_LATE };
            self.limits.push(Reverse((next, transaction)));
            if limits == 2 && method == Method::Get {
                self.table.fell_silent(to, now);
            }
            let state = if limits == 1 { State::Late } else { State::Failed(None) };
            self.set(number, &to, method, state);
            self.go_on(number, now);
        }
        let free: Vec<_> = self.spares.extract_if(.., |_, until| *until <= now).collect();
        free.into_iter().for_each(|(number, _)| self.go_on(number, now));
        let held_up = std::mem::take(&mut self.held_up);
        held_up.into_iter().for_each(|(_, number)| self.go_on(number, now));
        self.begin_next(now);
    }
}
