//! Who can open a log during and after its repair.

use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
};

use super::{pages::zero_page, *};
use crate::store::files::disk;

async fn damaged(name: &str) -> Folder {
    let folder = Folder::new(name);
    let log = folder.open(1 << 20).await;
    add_all(&log, session_id(1, 1), 0..30, 0);
    log.close().await.unwrap();

    zero_page(&folder, "entries", 3);
    folder
}

#[tokio::test(start_paused = true)]
async fn a_rebuilt_file_has_the_owner_group_and_mode_of_the_original() {
    let folder = damaged("owner").await;
    fs::set_permissions(folder.file(), fs::Permissions::from_mode(0o660)).unwrap();
    // Only root can give a file away.
    if fs::metadata(folder.file()).unwrap().uid() == 0 {
        chown(folder.file(), Some(1234), Some(5678)).unwrap();
    }
    let old = fs::metadata(folder.file()).unwrap();

    let log = folder.open(1 << 20).await;
    read_and_missed(&log).await;
    log.close().await.unwrap();

    let new = fs::metadata(folder.file()).unwrap();
    assert_ne!(new.ino(), old.ino());
    assert_eq!((new.uid(), new.gid(), new.mode()), (old.uid(), old.gid(), old.mode()));
}

#[tokio::test(start_paused = true)]
async fn a_log_is_locked_after_each_change_of_a_rebuild_and_after_a_failed_write() {
    let folder = damaged("locked").await;
    let log = folder.open(1 << 20).await;

    let locks = kills::locks_during(&folder, read_and_missed(&log)).await;
    assert!(folder.names().contains(&"log.damaged".to_owned()));
    assert!(locks.len() > 10 && !locks.contains(&false), "{locks:?}");

    settle().await;
    log.file.fail();
    assert!(disk::is_locked(&folder.file()).unwrap());

    log.close().await.unwrap();
    assert!(!disk::is_locked(&folder.file()).unwrap());
}
