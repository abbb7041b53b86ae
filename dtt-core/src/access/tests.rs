//! The owner's rules and limits, and the waits of transactions. `lab/delivery` tests whole members.

use std::{fs::File, path::PathBuf, sync::Arc, time::Duration};

use ed25519_dalek::SigningKey;
use futures_util::FutureExt;
use tokio::time::{Instant, sleep, timeout};

use super::{
    manifest::{Amendment, Builder, Manifest},
    owner::*,
    state::{AccessState, Change, Sources},
    view::{Collection, View},
};
use crate::{
    base::{error::Error, ids::PeerId},
    peers::Admission,
    wire::{
        TopicId,
        v2::{
            Root, TopicKeys,
            access::{Denial::*, Role::*, *},
        },
    },
};

#[derive(Clone)]
struct Team {
    key: SigningKey,
    view: View,
    invitations: Vec<Invitation>,
    unix_ms: u64,
}

fn id(number: usize) -> PeerId {
    blake3::hash(&number.to_le_bytes()).into()
}

impl Team {
    fn new() -> Self {
        let key = SigningKey::from_bytes(&[1; 32]);
        Self { view: View::new(key.verifying_key().to_bytes()), key, invitations: Vec::new(), unix_ms: 0 }
    }

    fn run_as(&mut self, caller: PeerId, command: Command) -> Result<(), Denial> {
        let topic = &TopicId::new("team");
        let mut owner = Owner { topic, key: &self.key, view: &mut self.view, invitations: &mut self.invitations };
        owner.reconcile();
        owner.execute(self.unix_ms, &caller, &command, None)
    }

    fn run(&mut self, command: Command) -> Result<(), Denial> {
        self.run_as(self.key.verifying_key().to_bytes(), command)
    }

    fn grant(&mut self, keys: std::ops::Range<usize>, role: Role) -> Result<(), Denial> {
        self.run(Command::Grant { keys: keys.map(id).collect(), role })
    }

    fn redeem(&mut self, token: usize, guest: usize) -> Result<(), Denial> {
        self.run_as(id(guest), Command::Redeem { guest: id(guest), proof: redemption(&id(token), &id(guest)).into() })
    }
}

fn invite(token: usize) -> Command {
    Command::Invite { token: id(token), role: Writer, lifetime_ms: 1000 }
}

#[test]
fn a_removal_that_names_a_version_needs_the_list_of_that_version() {
    let remove = |version| Command::Remove { key: id(0), skips_collection: false, version: Some(version) };
    let mut team = Team::new();
    team.run(Command::GrantNamed { keys: vec![id(0)], role: Writer, name: "phone".into() }).unwrap();
    let looked_up = team.view.version();
    team.run(Command::GrantNamed { keys: vec![id(0)], role: Writer, name: "spare".into() }).unwrap();
    assert_eq!(team.run(remove(looked_up)), Err(Outdated));
    assert_eq!(team.run_as(id(0), remove(looked_up)), Err(Outdated));
    assert_eq!(team.view.role(&id(0)), Some(Writer));

    let present = team.view.version();
    assert_eq!(team.run(remove(present)), Ok(()));
    assert_eq!(team.view.role(&id(0)), None);
    assert_eq!(team.run(remove(present)), Ok(()), "the first answer may have been lost");
}

#[test]
fn a_full_list_admits_nobody_and_still_removes() {
    let mut team = Team::new();
    team.run(invite(0)).unwrap();
    team.grant(0..MAX_KEYS - 1, Reader).unwrap();
    assert_eq!([team.grant(2000..2002, Reader), team.grant(2001..2002, Reader)], [Err(ListFull), Ok(())]);
    assert_eq!([team.redeem(0, 2000), team.run(invite(1))], [Err(ListFull); 2]);
    assert_eq!(
        [team.grant(0..1, Writer), team.run(Command::Remove { key: id(1), skips_collection: false, version: None })],
        [Ok(()); 2]
    );
}

#[test]
fn only_open_invitations_count_toward_their_limit() {
    let mut team = Team::new();
    (0..MAX_INVITATIONS).for_each(|token| team.run(invite(token)).unwrap());
    assert_eq!(team.run(invite(2000)), Err(TooManyInvitations));
    team.redeem(5, 1).unwrap();
    assert_eq!(
        [team.run(invite(2000)), team.redeem(5, 2), team.redeem(0, 2)],
        [Ok(()), Err(UnknownInvitation), Ok(())]
    );
}

#[test]
fn an_invitation_admits_one_key_before_it_expires_whatever_the_clock_does_then() {
    let mut team = Team::new();
    (0..2).for_each(|token| team.run(invite(token)).unwrap());
    team.unix_ms = 999;
    let stolen = Command::Redeem { guest: id(2), proof: redemption(&id(0), &id(1)).into() };
    assert_eq!(team.run_as(id(2), stolen), Err(UnknownInvitation));
    assert_eq!([team.redeem(0, 1), team.redeem(0, 1), team.redeem(0, 2)], [Ok(()), Ok(()), Err(Used)]);
    for unix_ms in [1000, 0] {
        team.unix_ms = unix_ms;
        assert_eq!(team.redeem(1, 2), Err(Expired));
    }
}

#[test]
fn a_conflict_gives_the_lesser_rights_until_the_owner_merges_it() {
    let mut team = Team::new();
    team.grant(0..2, Reader).unwrap();
    let mut restored = team.clone();
    team.run(Command::Remove { key: id(0), skips_collection: false, version: None }).unwrap();
    (0..3).for_each(|key| restored.grant(key..key + 1, Writer).unwrap());
    let (one, other) = (team.view.lists[0].clone(), restored.view.lists[0].clone());
    team.view.add(other);
    restored.view.add(one);
    assert_eq!(team.view.digest(), restored.view.digest());
    assert_eq!([0, 1, 2].map(|key| team.view.role(&id(key))), [None, Some(Reader), None]);
    restored.grant(0..0, Reader).unwrap();
    team.view.add(restored.view.lists[0].clone());
    assert_eq!([0, 1, 2].map(|key| team.view.role(&id(key))), [None, Some(Writer), Some(Writer)]);
    assert_eq!((team.view.version(), team.view.lists.len()), (5, 1));
}

#[test]
fn a_manifest_has_the_newest_messages_and_fits_only_its_id() {
    let mut builder = Builder::new();
    (0..=MAX_MANIFEST).for_each(|number| builder.add(&number.to_le_bytes()));
    let manifest = builder.finish();
    assert_eq!(
        [0, 1, MAX_MANIFEST, u32::MAX].map(|it| manifest.contains(&it.to_le_bytes())),
        [false, true, true, false]
    );
    assert_eq!(manifest.bytes.len(), Manifest::size(&manifest.id));
    assert!(Manifest::new(manifest.id, manifest.bytes[16..].to_vec()).is_none());
}

#[test]
fn an_amendment_only_adds_and_stops_at_the_limit() {
    let mut builder = Builder::new();
    (1..MAX_MANIFEST).for_each(|number| builder.add(&number.to_le_bytes()));
    let base = builder.finish();
    let amended = |base: &Manifest, numbers: &[u32]| {
        let mut amendment = Amendment::new(Some(base));
        numbers.iter().for_each(|number| amendment.add(&number.to_le_bytes()));
        amendment.finish()
    };
    let (replaced, full) = amended(&base, &[1, 0, u32::MAX]).unwrap();
    assert_eq!([0, 1, u32::MAX].map(|it| full.contains(&it.to_le_bytes())), [true, true, false]);
    assert!(replaced == Some(base.id) && full.id > base.id && full.id.count == MAX_MANIFEST);
    assert!(amended(&full, &[u32::MAX]).is_none());
}

#[test]
fn merged_invitations_stay_used_and_within_their_limit() {
    let mut team = Team::new();
    (0..MAX_INVITATIONS).for_each(|token| team.run(invite(token)).unwrap());
    let older = team.invitations.clone();
    (0..2).for_each(|token| team.redeem(token, token).unwrap());
    let used = team.invitations.clone();
    team.invitations = older;
    merge_invitations(&mut team.invitations, &used);
    assert_eq!(team.redeem(0, 5), Err(Used));
    team.run(invite(2000)).unwrap();
    merge_invitations(&mut team.invitations, &used);
    assert_eq!((team.invitations.len(), team.redeem(2000, 5)), (MAX_INVITATIONS, Ok(())));
}

#[test]
fn an_older_record_makes_no_finished_collection_due_again() {
    let mut collections = std::collections::BTreeMap::new();
    [Collection::Due, Collection::Done, Collection::Due].iter().for_each(|state| state.note(&mut collections, id(0)));
    assert_eq!(collections[&id(0)], Collection::Done);
}

/// A member without a log.
fn with_folders(folders: &[PathBuf]) -> Arc<AccessState> {
    let (keys, key) = (TopicKeys::new(Root::random(), None), SigningKey::from_bytes(&[1; 32]));
    let owner = iroh::SecretKey::from_bytes(&[2; 32]).public();
    let sources = Sources { folders: folders.to_vec(), member: None };
    AccessState::new(&keys, owner, Some(&key), &Default::default(), sources, Admission::new().0).unwrap()
}

/// A further folder may tell of a removal, so a join must not go on without it either.
#[tokio::test(start_paused = true)]
async fn a_join_waits_ten_seconds_for_a_folder_that_another_process_keeps_locked() {
    let parent = std::env::temp_dir().join(format!("dtt-access-locked-{}", std::process::id()));
    let folders = ["first", "further"].map(|name| parent.join(name));
    for folder in &folders {
        std::fs::create_dir_all(folder).unwrap();
        let lock = File::create(folder.join("access.lock")).unwrap();
        lock.lock().unwrap();
        let began = Instant::now();
        let error = timeout(Duration::from_secs(11), with_folders(&folders).open(None)).await.unwrap().unwrap_err();
        assert_eq!(began.elapsed().as_secs(), 10);
        let names_cause = |text: &str| text.contains(folder.to_str().unwrap()) && text.contains("keeps it locked");
        assert!(matches!(&error, Error::System(text) if names_cause(text)), "{error}");

        let state = with_folders(&folders);
        let unlock = sleep(Duration::from_millis(9900)).map(|()| lock.unlock().unwrap());
        tokio::join!(state.open(None), unlock).0.unwrap();
    }
    std::fs::remove_dir_all(parent).unwrap();
}

#[tokio::test]
async fn closing_waits_for_a_transaction_that_has_begun_and_refuses_later_ones() {
    let folder = std::env::temp_dir().join(format!("dtt-access-closing-{}", std::process::id()));
    let state = with_folders(std::slice::from_ref(&folder));
    let owner = state.owner;
    state.open(None).await.unwrap();
    let mut begun = Box::pin(state.commit(Change::Peers(vec![owner.into()])));
    assert!((&mut begun).now_or_never().is_none());
    tokio::task::yield_now().await;
    state.close().await;
    assert_eq!(begun.now_or_never().expect("the transaction has ended").unwrap().peers, [owner.into()]);
    assert!(matches!(state.commit(Change::None).await, Err(Error::Closed(_))));
    std::fs::remove_dir_all(folder).unwrap();
}

/// During a suspension, another process may have stored a removal.
#[tokio::test]
async fn a_member_that_resumes_admits_nobody_until_it_has_read_its_list_again() {
    let folder = std::env::temp_dir().join(format!("dtt-access-stale-{}", std::process::id()));
    let state = with_folders(std::slice::from_ref(&folder));
    let key = SigningKey::from_bytes(&[2; 32]);
    let mut team = Team { view: View::new(*state.owner.as_bytes()), key, ..Team::new() };
    let own = SigningKey::from_bytes(&[1; 32]).verifying_key().to_bytes();
    team.run(Command::Grant { keys: vec![own, id(0)], role: Reader }).unwrap();
    state.open(None).await.unwrap();
    state.commit(Change::Install(team.view)).await.unwrap();
    let admits = || state.admit(&id(0), &state.digest());
    assert!(admits());
    state.mark_stale();
    assert!(!admits());
    state.refresh().await;
    assert!(admits());
    std::fs::remove_dir_all(folder).unwrap();
}
