//! Logs under running nodes.

use std::{future::poll_fn, pin::pin, task::Poll};

use super::*;
use crate::{
    JoinOptions, Node, Role, Testnet, Ticket, TopicConfig,
    base::time::{sleep, timeout},
    generate_secret_key,
};

const PATIENCE: Duration = Duration::from_secs(120);

async fn node(testnet: &Testnet) -> Node {
    let config = Testnet::node_config_for(testnet.bootstrap()).secret_key(generate_secret_key()).build();
    Node::spawn(config).await.unwrap()
}

fn with_log(folder: &Folder) -> JoinOptions {
    let log = LogConfig::builder().path(Some(folder.file())).build();
    JoinOptions::default().config(TopicConfig::builder().log(log).build())
}

/// Drops a call at its `count`th wait. Returns its result if it had fewer.
async fn cancel_at<T>(count: usize, call: impl Future<Output = T>) -> Option<T> {
    let (mut call, mut waits) = (pin!(call), 0);
    poll_fn(|cx| match call.as_mut().poll(cx) {
        Poll::Ready(result) => Poll::Ready(Some(result)),
        Poll::Pending => {
            waits += 1;
            if waits == count { Poll::Ready(None) } else { Poll::Pending }
        }
    })
    .await
}

/// Waits until the log is closed, and then has another node join with it.
async fn assert_unlocked(folder: &Folder, other: &Node, ticket: &Ticket, case: &str) {
    let closed = async {
        while folder.names().iter().any(|name| name.contains("-wal"))
            || crate::store::files::file::is_in_use(&folder.file()).unwrap()
        {
            sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(timeout(PATIENCE, closed).await.is_ok(), "{case} leaves the log open");
    other.join_ticket(ticket, with_log(folder)).await.expect(case).close().await.unwrap();
}

#[tokio::test]
async fn a_join_or_an_accept_that_is_canceled_at_any_wait_or_fails_leaves_no_lock() {
    let (testnet, own) = (Testnet::with_nodes(2).unwrap(), Folder::new("cancel-owner"));
    let (owner, other) = (node(&testnet).await, node(&testnet).await);
    let owned = owner.create_topic(with_log(&own)).await.unwrap();
    let (plain, managed) = (Ticket::random(), Ticket::managed(generate_secret_key().public()));
    for kind in ["a join", "a managed join", "an accept"] {
        for count in 1.. {
            let (folder, guest) = (Folder::new("cancel"), node(&testnet).await);
            let (ticket, later) = match kind {
                "a join" => (plain.clone(), plain.clone()),
                "a managed join" => (managed.clone(), managed.clone()),
                _ => (owned.invite(Role::Writer, PATIENCE).await.unwrap(), owned.ticket(false).unwrap()),
            };
            let options = if kind == "an accept" { with_log(&folder).timeout(PATIENCE) } else { with_log(&folder) };
            let is_done = cancel_at(count, guest.join_ticket(&ticket, options)).await.map(Result::unwrap).is_some();
            assert_unlocked(&folder, &other, &later, &format!("{kind} that is canceled at wait {count}")).await;
            guest.close().await.unwrap();
            if is_done {
                assert!(count > 1);
                break;
            }
        }
    }
    let (folder, used) = (Folder::new("failed"), owned.invite(Role::Reader, PATIENCE).await.unwrap());
    owned.cancel_invitation(&used).await.unwrap();
    assert!(other.accept(&used, with_log(&folder)).await.is_err());
    assert_unlocked(&folder, &owner, &plain, "a refused accept").await;
    assert!(other.join_ticket(&plain, with_log(&folder).timeout(Duration::from_millis(1))).await.is_err());
    assert_unlocked(&folder, &owner, &plain, "a join that timed out").await;
}

#[tokio::test]
async fn closing_that_is_canceled_at_any_wait_leaves_no_lock() {
    let (testnet, ticket) = (Testnet::with_nodes(2).unwrap(), Ticket::random());
    let other = node(&testnet).await;
    for kind in ["Topic::close", "Topic::delete_log", "Node::close"] {
        for count in 1.. {
            let (folder, node) = (Folder::new("closing"), node(&testnet).await);
            let topic = node.join_ticket(&ticket, with_log(&folder)).await.unwrap();
            topic.broadcast(&b"one"[..]).await.unwrap();
            let close = async {
                match kind {
                    "Topic::close" => topic.close().await.unwrap(),
                    "Topic::delete_log" => topic.delete_log().await.unwrap(),
                    _ => node.close().await.unwrap(),
                }
            };
            let is_done = cancel_at(count, close).await.is_some();
            assert_unlocked(&folder, &other, &ticket, &format!("{kind} that is canceled at wait {count}")).await;
            assert!(topic.is_closing(), "{kind}, wait {count}");
            if is_done {
                break;
            }
        }
    }
}

#[cfg(unix)]
#[tokio::test]
async fn a_keeper_whose_log_was_deleted_confirms_nothing_more() {
    let (testnet, folder) = (Testnet::with_nodes(2).unwrap(), Folder::new("keeper"));
    let (keeps, writes) = (node(&testnet).await, node(&testnet).await);
    let keeper = keeps.join_ticket(&Ticket::random(), with_log(&folder)).await.unwrap();
    let options = JoinOptions::default().timeout(PATIENCE);
    let author = writes.join_ticket(&keeper.ticket(true).unwrap(), options).await.unwrap();
    let before = author.post(&b"before"[..]).await.unwrap();
    author.confirm(before, 1, PATIENCE).await.unwrap();
    keeper.set_log_record("cursor", b"7").await.unwrap();
    assert_eq!(keeper.log_record("cursor").await.unwrap().unwrap(), b"7");
    assert_eq!(keeper.check_log().await.unwrap().messages, 1);

    std::fs::remove_file(folder.file()).unwrap();
    let after = author.post(&b"after"[..]).await.unwrap();
    let withdrawn = async {
        while keeper.stats().store_failing == 0 || author.confirm(before, 1, Duration::from_millis(100)).await.is_ok() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, withdrawn).await.unwrap();
    assert!(author.confirm(after, 1, Duration::from_secs(1)).await.is_err());
    assert!(!author.holders(before).await.unwrap().iter().any(|member| member.id == keeps.id()));
    assert!(keeper.broadcast(&b"own"[..]).await.unwrap_err().to_string().contains("deleted, moved or replaced"));
}

/// A suspension may release the log before the sockets are closed. Unread messages would keep the sockets open, and a node with a fixed
/// port could then never resume.
#[tokio::test]
async fn a_topic_reads_the_messages_that_exceed_the_write_buffer_of_its_suspended_log() {
    let (testnet, folder) = (Testnet::with_nodes(2).unwrap(), Folder::new("suspended-burst"));
    let (keeps, writes) = (node(&testnet).await, node(&testnet).await);
    let log = LogConfig::builder().path(Some(folder.file())).size(1 << 20).build();
    let small_log = JoinOptions::default().config(TopicConfig::builder().log(log).build());
    let keeper = keeps.join_ticket(&Ticket::random(), small_log).await.unwrap();
    let options = JoinOptions::default().timeout(PATIENCE);
    let author = writes.join_ticket(&keeper.ticket(true).unwrap(), options).await.unwrap();
    let first = author.post(&b"first"[..]).await.unwrap();
    author.confirm(first, 1, PATIENCE).await.unwrap();

    keeper.set_log_suspended(true).await;
    // The write buffer has room for 256 KiB. Each message is awaited, since a burst would make the keeper fetch in place of gossip.
    for count in 2..=150 {
        author.broadcast(vec![7; 3000]).await.unwrap();
        let has_come = async {
            while keeper.stats().received < count {
                sleep(Duration::from_millis(1)).await;
            }
        };
        assert!(timeout(PATIENCE, has_come).await.is_ok(), "message {count} is not read");
    }

    keeper.set_log_suspended(false).await;
    keeper.flush().await.unwrap();
    assert_eq!(keeper.check_log().await.unwrap().messages, 150);
}
