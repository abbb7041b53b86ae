//! Handles the outcomes of queries: responses, socket errors and timeouts.

use std::{cmp::Reverse, net::SocketAddr, time::Duration};

use super::{
    Id, Kad, Outcome, Output, Request,
    packet::{Method, Reply, Response},
    search::{State, StoringNode},
};

/// A response is accepted for this many timeouts. It still shows that the node is alive, and how slow the link is.
const MAX_TIMEOUTS: u32 = 4;

impl Kad {
    /// Handles a packet.
    pub fn receive(&mut self, from: SocketAddr, packet: &[u8], now: Duration) {
        let Some(answer) = Response::read(packet, from) else { return };
        // Only the queried node may respond.
        if self.requests.get(&answer.transaction).is_none_or(|request| request.to != from) {
            return;
        }
        let Some(request) = self.requests.remove(&answer.transaction) else { return };

        self.table.note_link_worked(request.at);
        // Otherwise nodes that answer ever later could stretch the timeout without end.
        self.round_trips.add(now.saturating_sub(request.at).min(self.query_timeout * MAX_TIMEOUTS));
        if let Some(seen) = answer.seen_from {
            self.votes.add(from.ip(), seen, now);
            // A node's id must match its address (BEP 42). A false address only causes a new id, which is harmless.
            if !self.id.fits(seen.ip()) {
                self.id = Id::of_address(seen.ip(), &mut self.rng);
            }
        }

        match (&answer.content, request.method) {
            // The table is for nodes that keep items.
            (Some(Ok(_)), Method::FindNode) => self.table.note(Outcome::Answered, now),
            (Some(Ok(reply)), _) => self.table.answered(reply.id, from, answer.is_unlimited, now),
            // The node is malicious, or does not support `get`.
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

        self.advance(request.job, now);
        self.begin_next(now);
    }

    /// Reports that there is no route to a queried node. The node is not penalized.
    pub fn unreachable(&mut self, to: SocketAddr, now: Duration) {
        let requests = self.requests.extract_if(|_, request| request.to == to);
        for Request { job: number, method, .. } in requests.map(|(_, request)| request).collect::<Vec<_>>() {
            self.set(number, &to, method, State::Failed(None));
            self.advance(number, now);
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
        search.answered(
            StoringNode { id: Some(reply.id), address: from, token: reply.token.map(|token| (token, now)) },
            gave,
        );
        self.follow(number, reply.nodes, now);
    }

    /// Tells a search of the nodes that a response names.
    fn follow(&mut self, number: u64, nodes: Vec<(Id, SocketAddr)>, now: Duration) {
        let Some(search) = self.jobs.get_mut(&number).and_then(|job| job.search.as_mut()) else { return };
        for (id, address) in nodes {
            search.add_named(id, address, self.table.is_suspected(&address, now));
        }
    }

    /// Handles timeouts. Call it after passing in the packets that have arrived.
    pub fn pass(&mut self, now: Duration) {
        while let Some(Reverse((_, transaction))) = self.limits.peek().copied().filter(|Reverse((at, _))| *at <= now) {
            self.limits.pop();
            let Some(request) = self.requests.get_mut(&transaction) else { continue };

            // Answers to other queries may have shown meanwhile that the link is slow.
            let silent = request.at + self.round_trips.query_timeout(self.query_timeout);
            if request.limits == 1 && silent > now {
                self.limits.push(Reverse((silent, transaction)));
                continue;
            }

            request.limits += 1;
            let number = request.job;
            let to = request.to;
            let asked = request.at;
            let method = request.method;
            let limits = request.limits;
            if limits > 2 {
                self.requests.remove(&transaction);
                continue;
            }
            let next = if limits == 1 { silent } else { request.at + (silent - request.at) * MAX_TIMEOUTS };
            self.limits.push(Reverse((next, transaction)));

            if limits == 2 && method == Method::Get {
                self.table.fell_silent(to, asked, now);
            }
            let state = if limits == 1 { State::Late } else { State::Failed(None) };
            self.set(number, &to, method, state);
            self.advance(number, now);
        }

        let free: Vec<_> = self.rate_limited.extract_if(.., |_, until| *until <= now).collect();
        for (number, _) in free {
            self.advance(number, now);
        }
        let held_up = std::mem::take(&mut self.held_up);
        for (_, number) in held_up {
            self.advance(number, now);
        }
        self.begin_next(now);
    }
}
