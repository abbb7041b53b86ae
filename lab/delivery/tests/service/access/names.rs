//! Names, the handles of invitations, invitations of listed keys, and leaving.

use dtt_core::{
    ErrorKind, OpenInvitation, Result, Role, Ticket,
    simulation::{
        access::{Reply, Request},
        replication::Frame,
    },
};
use tokio::time::sleep;

use super::scripted::{ACCESS, accept, fails, invite, remove, tamper, team};
use crate::{machine::lock, script::*, world::*};

async fn name(by: &Member, member: &Member, role: Role, name: &str) -> Result<()> {
    let (id, name) = (member.id(), name.to_owned());
    by.call(|topic| async move { topic.grant_named(&[id], role, &name).await }).await
}

fn name_of(member: &Member, known_by: &Member) -> Option<String> {
    known_by.topic.access().unwrap().names.remove(&member.id())
}

async fn invitations(by: &Member) -> Result<Vec<OpenInvitation>> {
    by.call(|topic| async move { topic.invitations().await }).await
}

async fn cancel(by: &Member, handle: &str) -> Result<()> {
    let handle = handle.to_owned();
    by.call(|topic| async move { topic.cancel_invitation_by_handle(&handle).await }).await
}

/// Joins again on the member's node.
async fn accept_again(member: &Member, invitation: &Ticket) -> Option<Role> {
    let (node, invitation) = (member.peer.node.clone(), invitation.clone());
    let topic = member.peer.run(async move { node.accept(&invitation, with_log()).await }).await.unwrap();
    topic.access().unwrap().role(member.id())
}

#[test]
fn names_spread_change_and_outlast_a_restart() {
    simulate(async |mut world| {
        let (machines, [owner, admin, reader]) = team(&mut world, &[Role::Admin, Role::Reader]).await;
        let longest = "é".repeat(32);
        let invite = admin.call(|it| async move { it.invite_named(Role::Writer, seconds(9.0), "Ann's phone").await });
        let guest = accept(&Machine::new(&mut world), &invite.await.unwrap()).await.unwrap();
        assert_eq!(name_of(&guest, &guest).as_deref(), Some("Ann's phone"));
        for given in ["z", "", &longest] {
            name(&admin, &reader, Role::Reader, given).await.unwrap();
            sleep(seconds(2.0)).await;
            assert_eq!(name_of(&reader, &guest).as_deref(), Some(given).filter(|it| !it.is_empty()));
        }
        let invalid = ErrorKind::InvalidArgument;
        fails(name(&admin, &reader, Role::Reader, &"x".repeat(65)), invalid, "65 bytes, the limit is 64").await;
        fails(name(&admin, &reader, Role::Reader, "a\nb"), invalid, "control character").await;
        fails(name(&reader, &reader, Role::Reader, "boss"), ErrorKind::Refused, "only the owner and admins").await;
        remove(&admin, &guest).await.unwrap();
        sleep(seconds(2.0)).await;
        let (ticket, list) = (owner.invitation(), owner.topic.access().unwrap());
        assert_eq!(list.names, [(guest.id(), "Ann's phone".into()), (reader.id(), longest)].into());
        [owner, admin, reader].iter().for_each(Member::kill);
        assert_eq!(accept(&machines[2], &ticket).await.unwrap().topic.access().unwrap(), list);
    });
}

#[test]
fn a_forged_name_counts_for_nothing_and_the_true_one_follows_from_another_member() {
    simulate(async |mut world| {
        let (machines, [owner, liar, member]) = team(&mut world, &[Role::Reader; 2]).await;
        member.exit().await;
        name(&owner, &liar, Role::Writer, "true").await.unwrap();
        sleep(seconds(1.0)).await;
        owner.exit().await;
        tamper(&liar.peer, |place, frame| {
            let Reply::Roster(mut roster) = Reply::from_bytes(frame).filter(|_| place.request == Some(ACCESS))? else {
                return None;
            };
            roster.content.names.values_mut().for_each(|(_, name)| *name = "wrong".into());
            Some(Reply::Roster(roster).to_bytes())
        });
        let member = machines[2].meet(&liar).await;
        assert_eq!(
            (member.topic.access().unwrap().role(liar.id()), name_of(&liar, &member)),
            (Some(Role::Writer), None)
        );
        let _owner = machines[0].meet(&member).await;
        sleep(seconds(1.0)).await;
        assert_eq!(name_of(&liar, &member).as_deref(), Some("true"));
    });
}

#[test]
fn only_members_are_told_the_names() {
    simulate(async |mut world| {
        let (_, [owner]) = team(&mut world, &[]).await;
        name(&owner, &owner, Role::Admin, "server").await.unwrap();
        tamper(&owner.peer, |place, frame| {
            let reply = Reply::from_bytes(frame).filter(|_| place.request == Some(ACCESS) && place.is_response);
            assert!(!matches!(reply, Some(Reply::Roster(_))));
            None
        });
        let peer = world.peer().await;
        tamper(&peer, |place, _| {
            (place.request == Some(ACCESS) && !place.is_response)
                .then(|| [vec![ACCESS], Request::GetRosters.to_bytes()].concat())
        });
        let (node, ticket) = (peer.node.clone(), owner.invitation());
        let stranger = peer.run(async move { node.join_ticket(&ticket, with_log()).await }).await.unwrap();
        sleep(seconds(10.0)).await;
        assert!(stranger.access().unwrap().names.is_empty());
    });
}

#[test]
fn admins_see_the_open_invitations_and_cancel_one_by_its_handle() {
    simulate(async |mut world| {
        let (_, [owner, admin, reader]) = team(&mut world, &[Role::Admin, Role::Reader]).await;
        let named = admin.call(|it| async move { it.invite_named(Role::Writer, seconds(500.0), "Bo").await });
        let (named, _expiring) = (named.await.unwrap(), invite(&owner, Role::Reader).await.unwrap());
        let open = invitations(&admin).await.unwrap();
        let seen: Vec<_> = open.iter().map(|it| (it.role, it.name.as_deref(), it.issuer)).collect();
        assert_eq!(seen, [(Role::Writer, Some("Bo"), admin.id()), (Role::Reader, None, owner.id())]);
        assert!((seconds(498.0)..=seconds(500.0)).contains(&open[0].expires_in));
        fails(invitations(&reader), ErrorKind::Refused, "only the owner and admins").await;
        fails(cancel(&reader, &open[0].handle), ErrorKind::Refused, "only the owner and admins").await;
        fails(cancel(&admin, &"0".repeat(16)), ErrorKind::Refused, "does not know").await;
        fails(cancel(&admin, &"0".repeat(18)), ErrorKind::InvalidArgument, "16 hexadecimal digits").await;
        cancel(&admin, &open[0].handle).await.unwrap();
        fails(accept(&Machine::new(&mut world), &named), ErrorKind::Refused, "canceled").await;
        assert_eq!(invitations(&owner).await.unwrap().len(), 1);
        sleep(seconds(100.0)).await;
        assert_eq!(invitations(&owner).await.unwrap(), []);
    });
}

#[test]
fn a_listed_key_uses_an_invitation_only_to_raise_its_role() {
    simulate(async |mut world| {
        let (machines, [owner, member]) = team(&mut world, &[Role::Reader]).await;
        let (same, higher) = (invite(&owner, Role::Reader).await.unwrap(), invite(&owner, Role::Writer).await.unwrap());
        let highest = invite(&owner, Role::Admin).await.unwrap();
        assert_eq!(accept_again(&member, &same).await, Some(Role::Reader));
        assert_eq!(accept_again(&member, &higher).await, Some(Role::Writer));
        fails(accept(&Machine::new(&mut world), &higher), ErrorKind::Refused, "been used").await;
        accept(&Machine::new(&mut world), &same).await.unwrap().exit().await;
        assert_eq!(accept_again(&member, &same).await, Some(Role::Writer), "a refusal does not fail the join");
        machines[0].set_cut_off(true);
        assert_within(millis(accept_again(&member, &higher)).await, 0..100);
        assert_within(millis(accept_again(&member, &highest)).await, 0..5100);
        assert_eq!(invitations(&owner).await.unwrap().len(), 1);
    });
}

#[test]
fn a_restored_owner_learns_the_names_and_refuses_an_invitation_that_was_used_since() {
    simulate(async |mut world| {
        for signs_first in [false, true] {
            let ([machine], [owner]) = team(&mut world, &[]).await;
            let (invitation, ticket) = (invite(&owner, Role::Reader).await.unwrap(), owner.invitation());
            owner.exit().await;
            let backup = lock(&machine.disk).backup();
            let owner = accept(&machine, &ticket).await.unwrap();
            let invitation = invitation.with_nodes([owner.peer.node.addr()]).unwrap();
            let guest = accept(&Machine::new(&mut world), &invitation).await.unwrap();
            name(&owner, &guest, Role::Reader, "first").await.unwrap();
            sleep(seconds(1.0)).await;
            owner.kill();
            lock(&machine.disk).restore(&backup);
            machine.set_cut_off(true);
            let owner = accept(&machine, &guest.invitation()).await.unwrap();
            if signs_first {
                let id = dtt_core::generate_secret_key().public();
                owner.call(|it| async move { it.grant_named(&[id], Role::Reader, "other").await }).await.unwrap();
            }
            machine.set_cut_off(false);
            owner.topic.joined().await.unwrap();
            let invitation = invitation.with_nodes([owner.peer.node.addr()]).unwrap();
            fails(accept(&Machine::new(&mut world), &invitation), ErrorKind::Refused, "been used").await;
            let list = owner.topic.access().unwrap();
            assert_eq!((list.names.len(), &list), (1 + usize::from(signs_first), &guest.topic.access().unwrap()));
        }
    });
}

#[test]
fn a_member_leaves_and_its_history_stays() {
    simulate(async |mut world| {
        let (machines, [owner, writer, reader]) = team(&mut world, &[Role::Writer, Role::Reader]).await;
        fails(remove(&owner, &owner), ErrorKind::Refused, "owner cannot be removed").await;
        remove(&reader, &reader).await.unwrap();
        machines[1].set_cut_off(true);
        writer.publish(numbered(0..3, 6000)).await;
        assert_eq!(remove(&writer, &writer).await.unwrap_err().kind(), ErrorKind::Timeout);
        machines[1].set_cut_off(false);
        let address = owner.peer.node.addr();
        writer.call(|it| async move { it.join_peers([address]).await.and(it.joined().await) }).await.unwrap();
        writer.publish(numbered(3..6, 100_000)).await;
        remove(&writer, &writer).await.unwrap();
        fails(writer.topic.broadcast("x"), ErrorKind::Refused, "was removed").await;
        assert_eq!(owner.topic.access().unwrap().removed.len(), 2);
        let newcomer = accept(&Machine::new(&mut world), &invite(&owner, Role::Reader).await.unwrap()).await.unwrap();
        receives(&mut newcomer.subscribe_after(0).await, 0..6).await;
    });
}
