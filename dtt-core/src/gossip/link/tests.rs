use std::time::Duration;

use super::*;
use crate::{
    base::{connection::Sink, time::sleep},
    peers::StreamAuth,
    transport::STREAM_WINDOW,
    wire::v2::{Root, TopicKeys},
};

/// A stream whose reader takes this many bytes a second. Like QUIC, it grants credit in eighths of its window.
#[derive(Debug)]
struct Throttled {
    rate: f64,
    begin: Instant,
    written: usize,
}

impl Sink for Throttled {
    fn poll_write(&mut self, _: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize, WriteError>> {
        let (window, read) = (STREAM_WINDOW as usize, (self.begin.elapsed().as_secs_f64() * self.rate) as usize);
        let taken = bytes.len().min(window + read - read % (window / 8) - self.written);
        self.written += taken;
        if taken == 0 { Poll::Pending } else { Poll::Ready(Ok(taken)) }
    }

    fn finish(&mut self) -> BoxFuture<'static, ()> {
        std::future::ready(()).boxed()
    }

    fn reset(&mut self) {}
}

fn throttled(rate: f64, repairs: bool) -> Link {
    let auth = StreamAuth::new(TopicKeys::new(Root::from_bytes(&[1; 32]), None), repairs, None);
    let peer = iroh::SecretKey::from_bytes(&[2; 32]).public();
    let mut link = Link::new(TopicId::from_bytes([3; 32]), Access::V2(auth), peer, Waker::noop().clone());
    link.state = SendState::Open(Box::new(Throttled { rate, begin: Instant::now(), written: 0 }));
    link
}

/// Publishes as fast as the link allows. Returns when it stops waiting for the peer, if that is within 20 s.
async fn waits_for(rate: f64, repairs: bool) -> Option<Duration> {
    let (mut link, begin) = (throttled(rate, repairs), Instant::now());
    while begin.elapsed() < Duration::from_secs(20) {
        assert!(link.poll_write(&mut Context::from_waker(std::task::Waker::noop())).is_pending());
        if !link.can_broadcast() {
            sleep(Duration::from_millis(10)).await;
        } else if link.queued() >= MAX_OWN_BYTES {
            return Some(begin.elapsed());
        } else {
            link.send(vec![0; 4000].into());
        }
    }
    None
}

#[tokio::test(start_paused = true)]
async fn publishers_wait_for_a_neighbor_down_to_63_kb_a_second() {
    assert_eq!(waits_for(63_000.0, true).await, None);
    assert_eq!(waits_for(62_000.0, true).await, Some(Duration::from_millis(3010)));
    assert_eq!(waits_for(62_000.0, false).await, None, "without a cache, it could not get what is left out");
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_forwarded_messages_leaves_room_for_own_broadcasts() {
    let mut link = throttled(500_000.0, true);
    for _ in 0..200 {
        assert!(link.poll_write(&mut Context::from_waker(std::task::Waker::noop())).is_pending());
        while link.can_forward() {
            link.forward(vec![0; 4000].into());
        }
        assert!(link.can_broadcast());
        link.send(vec![0; 2000].into());
        sleep(Duration::from_millis(100)).await;
    }
    while link.can_broadcast() {
        link.send(vec![0; 2000].into());
    }
    assert!(link.queued() < MAX_FORWARDED_BYTES + MAX_OWN_BYTES + 6000);
}

#[tokio::test(start_paused = true)]
async fn a_link_that_moves_is_not_stalled_while_its_old_stream_arrives() {
    for (moves, is_stalled) in [(true, false), (false, true)] {
        let mut link = throttled(0.0, false);
        link.state = SendState::Ended(std::future::pending().boxed());
        link.moves = moves;
        link.send(vec![0; MAX_OWN_BYTES].into());
        sleep(timers::STALL_TIMEOUT * 2).await;
        assert_eq!(link.is_stalled(), is_stalled);
    }
}

#[tokio::test(start_paused = true)]
async fn a_withdrawal_loses_no_frame_that_nothing_would_repair() {
    let mut context = Context::from_waker(std::task::Waker::noop());
    for (has_carried_essential, is_reset) in [(false, true), (true, false)] {
        let mut link = throttled(0.0, true);
        if has_carried_essential {
            link.send(vec![1; 10].into());
        }
        link.send_repairable(vec![2; 100].into());
        assert!(link.poll_write(&mut context).is_pending());

        link.forward(vec![3; 200].into());
        link.send(vec![4; 20].into());
        link.send_repairable(vec![5; 300].into());
        assert_eq!(link.withdraw(), is_reset);
        assert_eq!(Vec::from_iter(link.queue.iter().map(|(frame, _)| frame[0])), [4]);
        assert_eq!(link.queued(), 20);
    }
}
