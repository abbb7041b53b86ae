mod network;

use std::time::Duration;

use self::network::Network;
use super::{cache::CACHE_FACTOR, *};
use crate::{
    base::time::{sleep, sleep_until},
    peers::FollowUp,
    wire::v2::Part,
};

/// One-way latency.
const DELAY: Duration = Duration::from_millis(25);
const MIB: usize = 1 << 20;
const AUTHOR: PeerId = [0; 32];

fn payload(length: usize) -> Bytes {
    (0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>().into()
}

fn providers(neighbors: impl IntoIterator<Item = u8>) -> Providers {
    Providers { neighbors: neighbors.into_iter().map(|peer| [peer; 32]).collect(), ..Providers::default() }
}

fn more(receiver: mpsc::UnboundedReceiver<Bytes>) -> FollowUp {
    stream::unfold(receiver, async |mut receiver| Some((Some(receiver.recv().await?), receiver))).boxed()
}

#[tokio::test(start_paused = true)]
async fn a_dozen_members_share_their_uplinks() {
    for seed in 0..5 {
        let network = Network::seeded(seed, MIB, 12, 5, |_| 2_500_000.0);
        let times = network.spread(MIB).await;
        let sent: Vec<u64> = network.uplinks.iter().map(|uplink| uplink.sent.get() * 100 / MIB as u64).collect();
        println!("seed {seed}: {:?} to {:?}, {sent:?} % sent", times[0], times[10]);
        // Once over an uplink takes 419 ms.
        assert!(times[10] < Duration::from_millis(1250), "{times:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn slow_uplinks_and_small_payloads() {
    // 256 kbit/s: the payload needs 33 s for one uplink.
    let network = Network::new(12, 5, |_| 32_000.0);
    let times = network.spread(MIB).await;
    println!("slow: {:?} to {:?}", times[0], times[10]);
    assert!(times[10] < Duration::from_secs(80), "{times:?}");
    // One slow member does not hold up the others.
    let network = Network::new(12, 5, |at| if at == 3 { 32_000.0 } else { 2_500_000.0 });
    let times = network.spread(MIB).await;
    println!("one slow: {:?} to {:?}", times[0], times[10]);
    assert!(times[10] < Duration::from_secs(5), "{times:?}");
    // A payload of one piece takes one round trip.
    let network = Network::new(3, 2, |_| 2_500_000.0);
    let times = network.spread(5_000).await;
    assert!(times[1] < DELAY * 4, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn liars_are_found_out_and_hold_nobody_up() {
    let author = Arc::new(Payloads::new(MIB));
    for length in [30 * Detached::PIECE + 7, 5_000] {
        let content = payload(length);
        let (wanted, hashes) = Detached::of(&content);
        author.load(&content);
        let (member, start) = (Payloads::new(MIB), Instant::now());
        let fetched = member.fetch(
            AUTHOR,
            wanted,
            || providers(0..6),
            |peer, wants| {
                let (author, hashes) = (author.clone(), hashes.clone().into());
                async move {
                    let offers = Part::Offers((0..wanted.pieces() as u32).collect()).to_bytes();
                    let offers = stream::iter([hashes, offers]);
                    let wrong = Part::Piece(0, vec![7; Detached::PIECE].into()).to_bytes();
                    Some(match peer[0] {
                        0 => return None,
                        1 => stream::iter([Bytes::from_static(b"no hashes")]).boxed(),
                        // It has everything, and sends something else, or nothing.
                        2 => offers.chain(stream::iter([wrong])).boxed(),
                        3 => offers.chain(stream::pending()).boxed(),
                        4 => stream::pending().boxed(),
                        _ => author.serve(wanted, [9; 32], more(wants), |_| true).await,
                    })
                }
            },
        );
        assert_eq!(fetched.await, Some(content));
        assert!(start.elapsed() < Duration::from_secs(3), "{:?}", start.elapsed());
    }
}

/// All members are behind a link that is too congested for any piece to arrive. Only those with an even number have the payload.
#[tokio::test(start_paused = true)]
async fn requests_for_a_late_piece_back_off_and_go_only_to_members_that_offer_it() {
    let (wanted, hashes) = Detached::of(&payload(15_000));
    let (member, start, asked) = (Payloads::new(MIB), Instant::now(), Arc::new(Mutex::new(Vec::new())));
    let request = |peer: PeerId, mut wants: mpsc::UnboundedReceiver<Bytes>| {
        let (asked, has_it) = (asked.clone(), peer[0].is_multiple_of(2));
        tokio::spawn(async move {
            if wants.recv().await.is_some() {
                asked.lock().unpoisoned().push((start.elapsed().as_secs(), has_it));
            }
        });
        let offer = has_it.then(|| Part::Offers(vec![0]).to_bytes());
        let frames = stream::iter([Bytes::from(hashes.clone())]).chain(stream::iter(offer));
        async { Some(frames.chain(stream::pending()).boxed()) }
    };
    assert_eq!(member.fetch(AUTHOR, wanted, || providers(0..12), request).await, None);
    assert_eq!(*asked.lock().unpoisoned(), [(0, true), (1, true), (7, true)]);
    assert_eq!(start.elapsed().as_secs(), 30, "a piece that is on offer is awaited for the whole timeout");
}

#[tokio::test(start_paused = true)]
async fn two_members_that_wait_for_each_other_get_the_rest_from_a_third() {
    let content = payload(20 * Detached::PIECE);
    let [author, one, two] = [(); 3].map(|()| Arc::new(Payloads::new(MIB)));
    let wanted = author.load(&content);
    let start = Instant::now();
    let fetch = async |me: Arc<Payloads>, other: Arc<Payloads>| {
        let request = |peer: PeerId, wants| {
            let (author, other) = (author.clone(), other.clone());
            async move {
                // The author comes back after 5 s.
                let has_come = start.elapsed() > Duration::from_secs(5);
                let member = if peer[0] == 0 { other } else { author };
                (peer[0] == 0 || has_come).then_some(())?;
                Some(member.serve(wanted, [9; 32], more(wants), |_| true).await)
            }
        };
        me.fetch(AUTHOR, wanted, || providers([0, 1]), request).await
    };
    let fetched = tokio::join!(fetch(one.clone(), two.clone()), fetch(two.clone(), one.clone()));
    assert_eq!(fetched, (Some(content.clone()), Some(content)));
    assert!(start.elapsed() < Duration::from_secs(7), "{:?}", start.elapsed());
    assert_eq!((one.fetched.get(), one.progress()), (1, (0, 0)));
}

#[tokio::test(start_paused = true)]
async fn what_nobody_has_is_given_up() {
    let (member, start) = (Arc::new(Payloads::new(MIB)), Instant::now());
    let wanted = Detached { root: [7; 32], length: 100_000 };
    let nobody = |_, _| async { None };
    assert_eq!(member.fetch(AUTHOR, wanted, || providers([0]), nobody).await, None);
    assert!(start.elapsed() < Duration::from_secs(12), "{:?}", start.elapsed());
    assert_eq!(
        member.fetch(AUTHOR, Detached { length: MIB as u64 + 1, ..wanted }, || providers([0]), nobody).await,
        None
    );
    let mut response = member.serve(wanted, [1; 32], stream::pending().boxed(), |_| true).await;
    assert_eq!(response.next().await, None, "it has been given up");
    assert_eq!(member.progress(), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn whoever_wants_what_does_not_exist_or_the_same_again_gets_no_more() {
    let author = Payloads::new(MIB);
    let wanted = author.load(&payload(3 * Detached::PIECE));
    for (numbers, pieces) in [([0u32, 1], 2), ([0, 3], 0), ([2, 2], 0)] {
        let numbers: Vec<u8> = numbers.into_iter().flat_map(u32::to_le_bytes).collect();
        let more = stream::iter([Some(Bytes::from(numbers))]).chain(stream::pending()).boxed();
        let frames: Vec<Bytes> = author.serve(wanted, [1; 32], more, |_| true).await.collect().await;
        assert_eq!(frames.iter().filter(|frame| frame.len() == 5 + Detached::PIECE).count(), pieces);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_gets_what_was_announced_to_it_and_the_same_again_only_within_its_budget() {
    let author = Payloads::new(MIB);
    let wanted = author.load(&payload(MIB));
    let pieces = async |peer: u8, wants: usize| {
        let numbers: Vec<u8> = (0..wants as u32).flat_map(u32::to_le_bytes).collect();
        let more = stream::iter([Some(Bytes::from(numbers))]).chain(stream::pending()).boxed();
        let frames: Vec<Bytes> = author.serve(wanted, [peer; 32], more, |_| false).await.collect().await;
        frames.iter().filter(|frame| frame.len() == 5 + Detached::PIECE).count()
    };
    for peer in [1, 2] {
        assert_eq!((pieces(peer, 40).await, pieces(peer, 64).await, pieces(peer, 64).await), (40, 24, 0));
    }
    // Requests alone cost something, too.
    for _ in 0..8 {
        pieces(3, 0).await;
    }
    assert_eq!(pieces(3, 64).await, 0);
    // This one was never announced.
    let unknown = Detached { root: [7; 32], ..wanted };
    let (start, none) = (Instant::now(), author.serve(unknown, [1; 32], stream::pending().boxed(), |_| false).await);
    assert_eq!((none.count().await, start.elapsed()), (0, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn many_payloads_flow_as_fast_as_the_neighbor_takes_them() {
    let (length, count) = (256 << 10, 240);
    let network = Network::limited(length, 2, 1, |_| 100e6);
    let (first, all) = (network.stream(16, length).await / 16, network.stream(count, length).await / count as u32);
    println!("{first:?} each at first, {all:?} each later");
    assert!(all.mul_f64(0.8) <= first, "{first:?} {all:?}");
    let cache: usize = network.members[1].cache.lock().unpoisoned().iter().map(Payload::bytes).sum();
    assert!(cache <= CACHE_FACTOR * length);
}

#[tokio::test(start_paused = true)]
async fn small_payloads_fill_a_long_path_and_do_not_overrun_a_slow_one() {
    let took = Network::new(2, 1, |_| 12_500_000.0).stream(1000, 8000).await;
    assert!(took < DELAY * 2 * 1000 / 32, "{took:?}: fewer than 32 in a round trip");
    // Each of them comes. With all at once, the last ones would wait for their hashes until they are given up.
    Network::new(2, 1, |_| 16_000.0).stream(200, 8000).await;
}

#[tokio::test(start_paused = true)]
async fn an_author_that_is_the_only_neighbor_is_asked_for_pieces_with_the_request() {
    let (author, content) = (&Payloads::new(MIB), payload(20 * Detached::PIECE));
    let wanted = author.load(&content);
    let with = |neighbors: &[u8]| Providers {
        author: Some(AUTHOR),
        author_is_responsive: true,
        ..providers(neighbors.iter().copied())
    };
    let suspected = Providers { author_is_responsive: false, ..with(&[0]) };
    let left = Providers { author_left: true, ..with(&[0]) };
    for (providers, first_wants) in [(with(&[0]), 20), (with(&[1]), 0), (with(&[0, 1]), 0), (suspected, 0), (left, 0)] {
        let (member, early) = (Payloads::new(MIB), &Counter::default());
        let request = |_, mut wants: mpsc::UnboundedReceiver<Bytes>| async move {
            let first = wants.try_recv().ok().inspect(|numbers| early.add(numbers.len() as u64 / 4));
            sleep(DELAY).await;
            let wants = stream::iter(first.map(Some)).chain(more(wants)).boxed();
            Some(author.serve(wanted, [2; 32], wants, |_| true).await)
        };
        assert_eq!(member.fetch(AUTHOR, wanted, || providers.clone(), request).await.as_ref(), Some(&content));
        assert_eq!(early.get(), first_wants, "{providers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn members_do_not_wait_for_each_other_if_the_author_lacks_a_payload() {
    let there = Providers { author: Some(AUTHOR), author_is_responsive: true, ..providers([1]) };
    for providers in [there, Providers { is_own: true, ..providers([1]) }] {
        let (member, begin) = (Payloads::new(MIB), Instant::now());
        let request = |peer, _| async move {
            Some(if peer == AUTHOR { stream::empty().boxed() } else { stream::pending().boxed() })
        };
        let wanted = Detached { root: [7; 32], length: 900_000 };
        assert_eq!(member.fetch(AUTHOR, wanted, || providers.clone(), request).await, None);
        assert!(begin.elapsed() < Duration::from_secs(9), "{:?}", begin.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn a_payload_that_the_only_neighbor_has_published_and_lacks_is_given_up_within_seconds() {
    let (author, member, begin) = (&Payloads::new(MIB), Payloads::new(MIB), Instant::now());
    let providers = || Providers { author: Some(AUTHOR), author_is_responsive: true, ..providers([0]) };
    let wanted = Detached { root: [7; 32], length: 900_000 };
    let request = |_, wants| async move { Some(author.serve(wanted, [1; 32], more(wants), |_| true).await) };
    assert_eq!(member.fetch(AUTHOR, wanted, providers, request).await, None);
    assert!(begin.elapsed() < Duration::from_secs(9), "{:?}", begin.elapsed());
}

#[tokio::test(start_paused = true)]
async fn what_an_author_that_left_has_not_handed_over_is_given_up_within_seconds() {
    let member = Payloads::new(MIB);
    // The author is gone. One neighbor lacks the payloads, too, and has asked this node for them.
    for neighbors in [vec![], vec![1]] {
        let begin = Instant::now();
        let providers = || Providers { author_left: begin.elapsed() > DELAY, ..providers(neighbors.clone()) };
        let waits = |_, _| async { Some(stream::pending().boxed()) };
        let wanted = |n: u64| Detached { root: [7; 32], length: 900_000 + n };
        let fetches = (0..30).map(|n| member.fetch(AUTHOR, wanted(n), providers, waits));
        assert!(futures_util::future::join_all(fetches).await.iter().all(Option::is_none));
        println!("after {:?}", begin.elapsed());
        assert!(begin.elapsed() < Duration::from_secs(9), "{:?}", begin.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn what_only_a_killed_author_had_is_given_up_when_others_would_have_been_found() {
    let member = Payloads::new(MIB);
    let wanted = Detached { root: [8; 32], length: 900_000 };
    // For so long, this node is offline. It has time to find others when it is back.
    for (offline, from, to) in [(0, 25, 35), (60, 85, 95), (1000, 270, 310)] {
        let begin = Instant::now();
        let providers = || Providers { is_online: begin.elapsed().as_secs() >= offline, ..providers([]) };
        assert_eq!(member.fetch(AUTHOR, wanted, providers, |_, _| async { None }).await, None);
        assert!((from..to).contains(&begin.elapsed().as_secs()), "{:?}", begin.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_kept_has_a_bound() {
    let payloads = Payloads::new(MIB);
    let loaded: Vec<_> = (0..=CACHE_FACTOR).map(|n| payloads.load(&payload(MIB - n))).collect();
    assert!(!payloads.has(&loaded[0]) && loaded[1..].iter().all(|payload| payloads.has(payload)));
}

#[tokio::test(start_paused = true)]
async fn a_payload_that_is_announced_again_is_in_memory_once() {
    let payloads = Payloads::new(MIB);
    let content = payload(MIB);
    let wanted = payloads.load(&content);
    let again = payloads.fetch(AUTHOR, wanted, || providers([]), |_, _| async { None }).await.unwrap();
    assert_eq!(again.as_ptr(), content.as_ptr());
}

/// Guarantee 4 of delivery. The author is a neighbor, or the only neighbor lacks the payload.
#[tokio::test(start_paused = true)]
async fn a_payload_is_not_given_up_while_its_author_is_there_and_slow() {
    for (neighbor, stall, is_responsive) in [(0, 25, true), (1, 25, true), (0, 25, false), (0, 1000, true)] {
        let (author, member, begin) = (Arc::new(Payloads::new(MIB)), Payloads::new(MIB), Instant::now());
        let wanted = author.load(&payload(4000));
        let providers =
            || Providers { author: Some(AUTHOR), author_is_responsive: is_responsive, ..providers([neighbor]) };
        let request = |peer: PeerId, wants| {
            let author = author.clone();
            let response = async move {
                sleep_until(begin + Duration::from_secs(stall)).await;
                author.serve(wanted, [9; 32], more(wants), |_| true).await
            };
            async move { (peer == AUTHOR).then(|| stream::once(response).flatten().boxed()) }
        };
        let fetched = member.fetch(AUTHOR, wanted, providers, request).await;
        assert_eq!(fetched.is_some(), stall == 25 && is_responsive, "{neighbor} {stall} {is_responsive}");
        assert!(begin.elapsed() < Duration::from_secs(if is_responsive { 62 } else { 12 }));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pushed_payload_is_verified() {
    let (member, (wanted, _)) = (Payloads::new(5000), Detached::of(&payload(5000)));
    assert!(!member.take_pushed(wanted, &vec![0; 5000].into()) && !member.has(&wanted));
    assert!(member.take_pushed(wanted, &payload(5000)) && member.has(&wanted));
    assert!(!member.take_pushed(Detached::of(&payload(5001)).0, &payload(5001)));
}

#[tokio::test(start_paused = true)]
async fn a_payload_from_a_log_completes_its_fetch_and_those_that_wait_for_it() {
    let (first, second, content) = (Payloads::new(MIB), Payloads::new(MIB), Bytes::from(vec![7; 200_000]));
    let (first, (wanted, _), begin) = (&first, Detached::of(&content), Instant::now());
    let no_response = |_, _| async { Some(stream::pending().boxed()) };
    let ask_first = |_, wants| async move { Some(first.serve(wanted, [2; 32], more(wants), |_| true).await) };
    let fetched = tokio::join!(
        first.fetch(AUTHOR, wanted, || providers([2]), no_response),
        second.fetch(AUTHOR, wanted, || providers([1]), ask_first),
        async {
            sleep(DELAY).await;
            first.load(&content);
        }
    );
    assert!(fetched == (Some(content.clone()), Some(content), ()));
    assert_eq!(begin.elapsed(), DELAY);
}

#[tokio::test(start_paused = true)]
async fn concurrent_fetches_of_a_payload_share_one_download() {
    // The first fetch runs to its end, or is dropped while the others wait for it.
    for limit in [DELAY * 100, DELAY / 2] {
        let (author, member, content) = (&Payloads::new(MIB), Payloads::new(MIB), payload(MIB));
        let wanted = author.load(&content);
        let request = |_, wants| async move {
            sleep(DELAY).await;
            Some(author.serve(wanted, [2; 32], more(wants), |_| true).await)
        };
        let fetch = || member.fetch(AUTHOR, wanted, || providers([0]), request);
        let (first, second, third) = tokio::join!(timeout(limit, fetch()), fetch(), fetch());
        assert_eq!(first.is_ok(), limit > DELAY);
        assert!(second.as_ref() == Some(&content) && third == second);
        assert_eq!(member.fetched.get(), 1);
    }
}
