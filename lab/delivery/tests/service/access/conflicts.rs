//! An owner that was restored from a backup signs a list that contradicts an earlier one.

use dtt_core::{AccessList, Role, generate_secret_key};
use tokio::time::sleep;

use super::scripted::{accept, remove, team};
use crate::{machine::lock, world::*};

/// The list that two members have within seconds after they have become neighbors.
async fn common_list(one: &Member, other: &Member) -> AccessList {
    while !one.topic.neighbors().contains(&other.id()) {
        sleep(seconds(1.0)).await;
    }
    sleep(seconds(15.0)).await;
    let list = one.topic.access().unwrap();
    assert_eq!(other.topic.access().unwrap(), list);
    list
}

/// With one grant, the contradicting list has the version of the removal. With two, it has a higher one.
async fn contradict_a_removal(mut world: World, grants: &[Role]) {
    let roles = [Role::Writer, Role::Admin, Role::Reader];
    let (machines, [owner, writer, admin, reader]) = team(&mut world, &roles).await;
    let ticket = owner.ticket();
    writer.kill();
    let backup = lock(&machines[0].disk).backup();
    remove(&admin, &reader).await.unwrap();
    owner.kill();
    lock(&machines[0].disk).restore(&backup);

    machines[0].network.partition([0, 1].into());
    let owner = accept(&machines[0], &ticket).await.unwrap();
    let key = generate_secret_key().public();
    for role in grants.iter().copied() {
        owner.call(|topic| async move { topic.grant(&[key], role).await }).await.unwrap();
    }
    let writer = accept(&machines[1], &ticket).await.unwrap();
    assert_eq!(common_list(&writer, &owner).await.role(key), Some(Role::Writer));
    owner.kill();

    machines[0].network.partition([].into());
    let list = common_list(&writer, &admin).await;
    assert_eq!((list.has_conflict, list.role(key), list.removed), (true, None, vec![reader.id()]));
    let owner = accept(&machines[0], &ticket).await.unwrap();
    let list = common_list(&owner, &admin).await;
    assert_eq!((list.has_conflict, list.role(key), list.removed), (false, Some(Role::Writer), vec![reader.id()]));
}

#[test]
fn members_enforce_both_lists_of_one_version_until_the_owner_has_merged_them() {
    simulate(async |world| contradict_a_removal(world, &[Role::Writer]).await);
}

#[test]
fn a_list_with_a_higher_version_undoes_no_removal() {
    simulate(async |world| contradict_a_removal(world, &[Role::Reader, Role::Writer]).await);
}
