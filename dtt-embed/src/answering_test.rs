//! Tests of what answerers are promised.

use std::{
    sync::{
        Arc,
        mpsc::{Receiver, Sender, channel},
    },
    time::Instant,
};

use dtt_core::{ErrorKind, HandlerPermit, Request};

use crate::{
    Answerer, Error, Listeners, runtime,
    support_test::{Gate, LIMIT, alone, inside, pair},
};

#[derive(Debug, PartialEq)]
enum Did {
    Answer,
    Drop,
}

/// Reports what it does. Each answer waits at a gate.
struct Answers(Sender<Did>, Gate);

impl Answers {
    fn new(gate: &Gate) -> (Self, Receiver<Did>) {
        let (tell, told) = channel();
        (Self(tell, gate.clone()), told)
    }
}

impl Answerer for Answers {
    fn answer(&self, request: Request, _: Arc<HandlerPermit>) {
        let _ = self.0.send(Did::Answer);
        self.1.pass();
        let _ = request.answer(request.content.clone());
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        let _ = self.0.send(Did::Drop);
    }
}

#[test]
fn requests_are_answered_side_by_side_and_closing_waits_for_all() {
    let _inside = inside();
    let [(near, topic), (_far, other)] = pair();
    let (gate, listeners) = (Gate::default(), Arc::<Listeners>::default());
    let (answers, told) = Answers::new(&gate);
    listeners.answer_requests(&topic, answers).unwrap().unwrap();
    let ask = || {
        let (other, member) = (other.clone(), near.id());
        runtime::call(async move { other.request(member, "", LIMIT).await }).unwrap()
    };
    let _asking = [ask(), ask()];
    for _ in 0..2 {
        assert_eq!(told.recv_timeout(LIMIT), Ok(Did::Answer));
    }
    assert!(topic.begin_close().wait_blocking().are_peers_told);
    assert_eq!(listeners.wait_for_topic(&topic, Instant::now()), Err(Error::ListenerRuns));
    assert_eq!(listeners.wait_for_topic(&other, Instant::now()), Ok(()), "another topic");
    gate.open();
    listeners.wait_for_all(Instant::now() + LIMIT).unwrap();
    assert_eq!(told.try_recv(), Ok(Did::Drop));

    let (late, told) = Answers::new(&gate);
    assert_eq!(listeners.answer_requests(&topic, late).unwrap().unwrap_err().kind(), ErrorKind::Closed);
    assert_eq!(told.try_recv(), Ok(Did::Drop));
}

#[test]
fn a_close_without_time_releases_an_idle_answerer_and_does_not_blame_it() {
    let _inside = inside();
    let (_node, topic) = alone();
    let (listeners, (answers, told)) = (Listeners::default(), Answers::new(&Gate::default()));
    listeners.answer_requests(&topic, answers).unwrap().unwrap();
    // The topic is still open, as it is when the engine has used up the time.
    match listeners.wait_for_all(Instant::now()) {
        Ok(()) => assert_eq!(told.try_recv(), Ok(Did::Drop)),
        Err(error) => assert_eq!((error, told.recv_timeout(LIMIT)), (Error::NotReleased, Ok(Did::Drop))),
    }
}
