//! The part of a program that sends and answers requests, and lists members. It uses the public API alone.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use dtt_core::{EndpointAddr, Request, Topic};
use futures_util::{
    FutureExt, StreamExt,
    stream::{FuturesUnordered, select_all},
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use crate::{
    machine::lock,
    scenario::Plan,
    trace::{Call, Listing, Trace},
};

#[derive(Debug)]
pub(crate) enum Order {
    /// Sends the request that has this place in the trace.
    Call(usize),
    /// Joins a peer on all topics but the first.
    Join(EndpointAddr),
    List,
}

pub(crate) struct Service {
    pub(crate) process: usize,
    pub(crate) start: Instant,
    pub(crate) trace: Arc<Mutex<Trace>>,
    pub(crate) topics: Vec<Topic>,
}

impl Service {
    pub(crate) async fn run(&self, mut orders: mpsc::UnboundedReceiver<Order>) {
        let mut requests = select_all(self.topics.iter().map(|topic| topic.requests().expect("it is private")));
        let mut running = FuturesUnordered::new();
        for topic in &self.topics {
            topic.set_nick(self.process.to_string()).expect("it is short");
            running.push(topic.members().map(drop).boxed());
        }
        loop {
            tokio::select! {
                Some(request) = requests.next() => running.push(self.handle(request).boxed()),
                Some(order) = orders.recv() => running.push(self.obey(order).boxed()),
                Some(()) = running.next() => {}
                else => std::future::pending().await,
            }
        }
    }

    async fn handle(&self, request: Request) {
        let number = usize::from_le_bytes(*request.content.first_chunk().expect("it begins with its number"));
        let (plan, nested) = {
            let (now, calls) = (self.start.elapsed(), &mut lock(&self.trace).calls);
            let call = &mut calls[number];
            (call.runs, call.handled) = (call.runs + 1, Some((self.process, now)));
            if call.plan.is_to_any {
                call.to = self.process;
            }
            let Call { from, plan, is_last, .. } = *call;
            let nested = plan.depth.checked_sub(1).map(|depth| {
                calls.push(Call::new(self.process, from, now, Plan { depth, ..plan }, is_last));
                calls.len() - 1
            });
            (plan, nested)
        };
        if let Some(nested) = nested {
            self.call(nested).await;
        }
        sleep(plan.work).await;
        lock(&self.trace).calls[number].answered = Some(self.start.elapsed());
        let _ = if plan.refuses { request.refuse("as planned") } else { request.answer(request.content.clone()) };
        // A reference that a program keeps must not hold capacity.
        std::mem::forget(request);
    }

    async fn obey(&self, order: Order) {
        match order {
            Order::Call(number) => self.call(number).await,
            Order::Join(peer) => {
                for topic in self.topics.iter().skip(1) {
                    let _ = topic.join_peers([peer.clone()]).await;
                }
            }
            Order::List => {
                for (number, topic) in self.topics.iter().enumerate() {
                    let begin = Instant::now();
                    let members = topic.members().await.expect("the topic is open");
                    let members = members.into_iter().map(|member| (member.id, member.nick)).collect();
                    let listing = Listing { process: self.process, topic: number, took: begin.elapsed(), members };
                    lock(&self.trace).listings.push(listing);
                }
            }
        }
    }

    async fn call(&self, number: usize) {
        let (plan, member) = {
            let trace = lock(&self.trace);
            let call = &trace.calls[number];
            (call.plan, trace.processes[call.to].id.expect("it has started"))
        };
        let mut content = number.to_le_bytes().to_vec();
        content.resize(plan.size, number as u8);
        let topic = &self.topics[plan.topic];
        let answer = match plan.is_to_any {
            true => topic.request_any(content.clone(), plan.timeout).await.map(|it| (it.member, it.content)),
            false => topic.request(member, content.clone(), plan.timeout).await.map(|answer| (member, answer)),
        };
        let (ended, trace): (Duration, _) = (self.start.elapsed(), &mut *lock(&self.trace));
        let expected = trace.processes[trace.calls[number].to].id;
        let outcome = answer.map(|(member, answer)| Some(member) == expected && answer == content);
        trace.calls[number].end = Some((ended, outcome.map_err(|error| error.kind())));
    }
}
