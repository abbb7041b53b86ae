mod network;

use std::time::Duration;

use self::network::Network;
use super::{cache::CACHE_FACTOR, *};
use crate::{
    base::time::{sleep, timeout},
    peers::FollowUp,
    wire::v2::Part,
};

/// One-way latency.
const DELAY: Duration = Duration::from_millis(25);
const MIB: usize = 1 << 20;
const MESSAGE: (SessionId, u64) = (SessionId { author: [0; 32], session: 1, signed: true }, 0);

fn payload(length: usize) -> Bytes {
    (0..length).map(|at| (at % 251) as u8).collect::<Vec<_>>().into()
}

/// Stands for the scheduler: it names these peers until no piece has come for 30 s.
fn providers(peers: impl IntoIterator<Item = u8>) -> impl Fn(&Progress) -> Result<Vec<Provider>, Stop> {
    let providers: Vec<_> = peers
        .into_iter()
        .map(|peer| Provider { peer: [peer; 32], is_holder: peer == 0, share: Default::default() })
        .collect();
    move |progress| if progress.idle > timers::PIECE_TIMEOUT { Err(Stop::Failed) } else { Ok(providers.clone()) }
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
        let fetched = member.fetch(MESSAGE, wanted, providers(0..6), |peer, wants| {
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
        });
        assert_eq!(fetched.await, Ok(content));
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
    assert_eq!(member.fetch(MESSAGE, wanted, providers(0..12), request).await, Err(Stop::Failed));
    assert_eq!(*asked.lock().unpoisoned(), [(0, true), (1, true), (7, true)]);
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
        me.fetch(MESSAGE, wanted, providers([0, 1]), request).await
    };
    let fetched = tokio::join!(fetch(one.clone(), two.clone()), fetch(two.clone(), one.clone()));
    assert_eq!(fetched, (Ok(content.clone()), Ok(content)));
    assert!(start.elapsed() < Duration::from_secs(7), "{:?}", start.elapsed());
    assert_eq!((one.fetched.get(), one.progress()), (1, (0, 0)));
}

#[tokio::test(start_paused = true)]
async fn what_nobody_has_is_given_up() {
    let member = Payloads::new(MIB);
    let wanted = Detached { root: [7; 32], length: 100_000 };
    let nobody = |_, _| async { None };
    assert_eq!(member.fetch(MESSAGE, wanted, providers([0]), nobody).await, Err(Stop::Failed));
    assert_eq!(
        member.fetch(MESSAGE, Detached { length: MIB as u64 + 1, ..wanted }, providers([0]), nobody).await,
        Err(Stop::Failed)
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

/// A long path can look congested. Four pieces in each round trip of 1.3 s would need 21 s.
#[tokio::test(start_paused = true)]
async fn one_request_fills_a_long_path_and_asks_for_few_pieces_on_a_slow_one() {
    let long = Network::new(2, 1, |_| 200_000.0);
    let (took, _) = long.fetch_over_congested_path(MIB, Duration::from_millis(650)).await;
    assert!(took < Duration::from_secs(13), "{took:?}");

    let slow = Network::new(2, 1, |_| 16_000.0);
    assert_eq!(slow.fetch_over_congested_path(MIB / 4, DELAY).await.1, 4);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_is_the_only_provider_is_asked_for_pieces_with_the_request() {
    let (author, content) = (&Payloads::new(MIB), payload(20 * Detached::PIECE));
    let wanted = author.load(&content);
    for (peers, first_wants) in [(vec![0], 20), (vec![1], 0), (vec![0, 1], 0)] {
        let (member, early) = (Payloads::new(MIB), &Counter::default());
        let request = |_, mut wants: mpsc::UnboundedReceiver<Bytes>| async move {
            let first = wants.try_recv().ok().inspect(|numbers| early.add(numbers.len() as u64 / 4));
            sleep(DELAY).await;
            let wants = stream::iter(first.map(Some)).chain(more(wants)).boxed();
            Some(author.serve(wanted, [2; 32], wants, |_| true).await)
        };
        assert_eq!(member.fetch(MESSAGE, wanted, providers(peers.clone()), request).await.as_ref(), Ok(&content));
        assert_eq!(early.get(), first_wants, "{peers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_scheduler_learns_which_holders_have_responded_without_the_payload() {
    let (other, member, refused) = (&Payloads::new(MIB), Payloads::new(MIB), Mutex::new(Vec::new()));
    let plan = |progress: &Progress| {
        refused.lock().unpoisoned().clone_from(&progress.refused);
        providers([0, 1])(progress)
    };
    let wanted = Detached { root: [7; 32], length: 900_000 };
    let request = |_, wants| async move { Some(other.serve(wanted, [1; 32], more(wants), |_| true).await) };
    assert_eq!(member.fetch(MESSAGE, wanted, plan, request).await, Err(Stop::Failed));
    assert_eq!(*refused.lock().unpoisoned(), [[0; 32]]);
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
    let again = payloads.fetch(MESSAGE, wanted, providers([]), |_, _| async { None }).await.unwrap();
    assert_eq!(again.as_ptr(), content.as_ptr());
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
        first.fetch(MESSAGE, wanted, providers([2]), no_response),
        second.fetch(MESSAGE, wanted, providers([1]), ask_first),
        async {
            sleep(DELAY).await;
            first.load(&content);
        }
    );
    assert!(fetched == (Ok(content.clone()), Ok(content), ()));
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
        let fetch = || member.fetch(MESSAGE, wanted, providers([0]), request);
        let (first, second, third) = tokio::join!(timeout(limit, fetch()), fetch(), fetch());
        assert_eq!(first.is_ok(), limit > DELAY);
        assert!(second.as_ref() == Ok(&content) && third == second);
        assert_eq!(member.fetched.get(), 1);
    }
}
