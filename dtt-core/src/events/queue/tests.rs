use std::{
    sync::atomic::{AtomicUsize, Ordering},
    task::Wake,
};

use futures_util::FutureExt;

use super::*;
use crate::{
    discovery::TopicState,
    events::{Events, Message},
};

fn state(n: usize) -> Event {
    Event::StateChanged([TopicState::LookingUp, TopicState::Joined, TopicState::Alone][n % 3])
}

#[test]
fn the_oldest_events_go_and_the_reader_is_told_how_many() {
    let queue = Queue::new(2);
    let mut events = Events::new(queue.clone(), None);
    queue.push(&[state(0), state(1), state(2), state(0), state(1)]);
    assert_eq!(events.next().now_or_never(), Some(Some(Event::Lagged(Some(3)))));
    assert_eq!(events.next_batch(10).now_or_never(), Some(vec![state(0), state(1)]));
    assert_eq!(events.try_next(), None);
    assert_eq!(queue.total_missed(), 3);
}

#[test]
fn a_gap_that_includes_an_unknown_one_is_unknown() {
    let queue = Queue::new(2);
    let mut events = Events::new(queue.clone(), None);
    queue.push(&[state(0), Event::Lagged(None), state(1), state(2)]);
    assert_eq!(events.next_batch(10).now_or_never(), Some(vec![Event::Lagged(None), state(1), state(2)]));
    queue.push(&[state(0), state(1), state(2)]);
    assert_eq!(events.try_next(), Some(Event::Lagged(Some(1))), "each gap is told once");
    assert_eq!(queue.total_missed(), 2, "known gaps are counted");
}

#[test]
fn a_queue_that_nobody_takes_stays_short() {
    let queue = Queue::unclaimed(300);
    let message = |bytes: usize| {
        let content = vec![7; bytes].into();
        let delivered_from = iroh::SecretKey::from_bytes(&[1; 32]).public();
        let scope = iroh_gossip::proto::DeliveryScope::Neighbors;
        Event::Received(Message {
            content,
            origin: None,
            scope,
            delivered_from,
            replayed: false,
            late: false,
            cursor: None,
            envelope: bytes::Bytes::new(),
        })
    };
    (0..1000).for_each(|n| drop(queue.push(&[state(n)])));
    assert_eq!((queue.depth(), queue.is_unclaimed()), (300, true));
    (0..300).for_each(|_| drop(queue.push(&[message(UNCLAIMED_BYTES / 4)])));
    assert_eq!(queue.depth(), 4);
    queue.push(&[message(UNCLAIMED_BYTES * 2)]);
    assert_eq!(queue.depth(), 1, "one always has room");
    queue.claim();
    assert_eq!(queue.total_missed(), 0);
    let mut events = Events::new(queue.clone(), None);
    assert_eq!(events.try_next(), Some(Event::Lagged(Some(1300))));
    assert_eq!(events.next_batch(10).now_or_never().map(|batch| batch.len()), Some(1));
    (0..8).for_each(|_| drop(queue.push(&[message(UNCLAIMED_BYTES / 4)])));
    assert_eq!(events.next_batch(10).now_or_never().map(|batch| batch.len()), Some(8), "a reader has all of its room");
}

#[test]
fn only_a_reader_that_keeps_up_can_be_overrun() {
    let queue = Queue::new(2);
    let mut events = Events::new(queue.clone(), None);
    queue.push(&[state(0)]);
    assert!(!queue.would_overrun(2), "it has read nothing yet");
    events.try_next();
    assert!(!queue.would_overrun(3), "a reader with an empty queue has read everything");
    queue.push(&[state(0)]);
    assert_eq!((queue.would_overrun(1), queue.would_overrun(2)), (false, true));
    queue.push(&[state(1), state(2)]);
    assert!(!queue.would_overrun(1), "it has missed something");
    assert_eq!(events.next_batch(3).now_or_never().map(|batch| batch.len()), Some(3));
    queue.push(&[state(0), state(1)]);
    assert!(queue.would_overrun(1), "it has caught up");
    events.close();
    assert!(!queue.would_overrun(1));
}

#[test]
fn a_batch_can_be_polled() {
    let queue = Queue::new(8);
    let mut events = Events::new(queue.clone(), None);
    let (mut cx, mut batch) = (Context::from_waker(Waker::noop()), VecDeque::new());
    assert_eq!(events.poll_batch(&mut cx, 4, &mut batch), Poll::Pending);
    queue.push(&[state(0), state(1), state(2)]);
    assert_eq!(events.poll_batch(&mut cx, 2, &mut batch), Poll::Ready(2));
    queue.close();
    assert_eq!(events.poll_batch(&mut cx, 0, &mut batch), Poll::Ready(1));
    assert_eq!(batch, [state(0), state(1), state(2)]);
    assert_eq!(events.poll_batch(&mut cx, 2, &mut batch), Poll::Ready(0));
}

#[test]
fn queued_events_are_read_before_the_end() {
    let queue = Queue::new(8);
    let mut events = Events::new(queue.clone(), None);
    assert_eq!(events.next().now_or_never(), None);
    queue.push(&[state(1), Event::Lagged(None)]);
    queue.close();
    assert!(!events.is_finished());
    let all: Vec<_> = std::iter::from_fn(|| events.next().now_or_never().flatten()).collect();
    assert_eq!(all, [state(1), Event::Lagged(None)], "the gap stands where it was");
    assert!(events.is_finished());
    assert_eq!(events.next_batch(5).now_or_never(), Some(vec![]));
}

#[test]
fn a_closed_queue_takes_nothing_more_and_wakes_its_reader() {
    let queue = Queue::new(8);
    let mut events = Events::new(queue.clone(), None);
    let woken = Arc::new(Woken::default());
    let waker = Waker::from(woken.clone());
    let (mut cx, mut batch) = (Context::from_waker(&waker), VecDeque::new());
    assert_eq!(events.poll_batch(&mut cx, 4, &mut batch), Poll::Pending);
    queue.push(&[state(0)]).into_iter().for_each(Waker::wake);
    assert!(!events.is_closed());
    assert_eq!(events.try_next(), Some(state(0)));
    assert!(queue.push(&[state(1)]).is_none(), "only the first push finds someone waiting");
    let before = woken.0.load(Ordering::Relaxed);
    assert_eq!(before, 1);
    events.close();
    queue.push(&[state(2), Event::Lagged(None)]);
    assert!(events.is_closed() && !events.is_finished());
    assert_eq!(events.poll_batch(&mut cx, 4, &mut batch), Poll::Ready(1));
    assert_eq!(batch, [state(1)]);
    assert_eq!(events.poll_batch(&mut cx, 4, &mut batch), Poll::Ready(0));
    assert_eq!((events.is_finished(), queue.total_missed()), (true, 0));

    let other = Queue::new(8);
    let mut waiting = Events::new(other, None);
    assert_eq!(waiting.poll_batch(&mut cx, 4, &mut batch), Poll::Pending);
    waiting.close();
    assert_eq!(woken.0.load(Ordering::Relaxed), before + 1);
    assert_eq!(waiting.poll_batch(&mut cx, 4, &mut batch), Poll::Ready(0));
}

#[test]
fn a_dropped_queue_keeps_no_event_and_no_waker() {
    let queue = Queue::new(8);
    let mut events = Events::new(queue.clone(), None);
    let woken = Arc::new(Woken::default());
    let waker = Waker::from(woken.clone());
    assert_eq!(events.poll_batch(&mut Context::from_waker(&waker), 4, &mut VecDeque::new()), Poll::Pending);
    drop(waker);
    assert_eq!(Arc::strong_count(&woken), 2, "the queue holds the waker");
    drop(events);
    assert_eq!((Arc::strong_count(&woken), queue.depth()), (1, 0));
    queue.push(&[state(0)]);
    assert_eq!(queue.depth(), 0, "nobody will read it");
}

#[derive(Default)]
struct Woken(AtomicUsize);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}
