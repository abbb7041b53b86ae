//! The calls that send and save files, and that list what no keeper has stored.

use std::{
    fs::File,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use iroh::EndpointId;
use iroh_gossip::proto::Scope;

use super::Topic;
use crate::{
    base::{
        error::{Error, Result},
        home::expand_home,
    },
    delivery::UnansweredMessages,
    events::Message,
    file_transfer::{self, Listing, SavedFile, Source, Upload},
    topic::{features::Features, send_order},
    wire::v2::piece::{self, MAX_NOTE},
};

impl Topic {
    /// Lists this node's messages and files that no keeper has stored yet: at most `limit`, the oldest first.
    ///
    /// It asks no other member, so it works offline. With a log, it includes earlier runs. A file has one row, whose
    /// [`stored`](Upload::stored) grows while the file is uploaded. The newest file also stays listed while it is unfinished.
    ///
    /// A row also leaves the list when this node's own log trims it, so an empty list is no proof of delivery. For that, call
    /// [`Node::sync`](crate::Node::sync). Without a log, a message that has left the node's memory has an empty note and the size 0.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the topic has protocol version 1.
    /// - `System`: the log cannot be read.
    /// - `Closed`: the topic is closed.
    pub async fn unconfirmed(&self, limit: usize) -> Result<Vec<Upload>> {
        let Features { delivery, files, .. } = self.v2_features()?;
        self.inner.parts.membership.ensure_open()?;
        let Some(log) = &delivery.log else {
            delivery.sign_drafts();
            return Ok(Listing::of_memory(delivery.replica().store(), limit));
        };

        let listed = Box::pin(files.listing.of_log(log, limit)).await;
        self.inner.parts.membership.ensure_open()?;
        listed
    }

    /// Publishes a file as a run of messages, with a note of up to 1,024 bytes, such as its name. Readers pass those messages to
    /// [`Topic::save_piece`].
    ///
    /// It returns once the whole file is flushed to this node's log, which works offline. While members are connected, it goes at
    /// their pace, and has no time limit. [`Topic::unconfirmed`] shows the progress. Afterward, [`Node::sync`](crate::Node::sync) waits
    /// until a keeper has the file.
    ///
    /// After a kill or a cancellation, call it again with the same file and note. If the node has kept its id, the call continues
    /// behind the last piece in the log. A file that a keeper has confirmed, or that `sync` has reported as lost, is sent anew. A topic
    /// sends one file at a time.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the topic has no log, the file cannot be opened or changes while it is read, the note is too long, or
    ///   `delivery.max_payload` is below the size of a piece.
    /// - `System`: the file and the unconfirmed messages exceed three quarters of `log.size`, or every connected keeper has too small
    ///   a limit. Nothing was published then. The disk may also have failed.
    /// - `Refused`: the topic is managed, and this node may not write.
    /// - `Closed`: the topic is closed.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # use dtt_core::*;
    /// # let testnet = Testnet::new()?;
    /// # let alice = Node::spawn(testnet.node_config()).await?;
    /// # let bob = Node::spawn(testnet.node_config()).await?;
    /// # let folder = std::env::temp_dir().join(format!("dtt-{}", alice.id()));
    /// # std::fs::create_dir(&folder)?;
    /// # std::fs::write(folder.join("video.mp4"), "frames")?;
    /// let with_log = |name| {
    ///     let log = LogConfig::builder().path(Some(folder.join(name))).build();
    ///     JoinOptions::default().config(TopicConfig::builder().log(log).build())
    /// };
    /// let hers = alice.join("files", "our secret", with_log("alice.log")).await?;
    /// hers.send_file(folder.join("video.mp4"), "video.mp4").await?;
    /// assert_eq!(hers.unconfirmed(100).await?[0].note, "video.mp4");
    ///
    /// let his = bob.join("files", "our secret", with_log("bob.log")).await?;
    /// let mut events = his.subscribe_after(0)?;
    /// while let Some(event) = events.next().await {
    ///     let Event::Received(message) = event else { continue };
    ///     let file = his.save_piece(&message, folder.join("incoming")).await?;
    ///     if let Some(path) = file.and_then(|file| file.path) {
    ///         assert_eq!(std::fs::read(path)?, b"frames");
    ///         break;
    ///     }
    /// }
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # std::fs::remove_dir_all(folder)?;
    /// # Ok(()) }
    /// ```
    pub async fn send_file(&self, path: impl AsRef<Path>, note: impl Into<Bytes>) -> Result<()> {
        let path = expand_home("path", path.as_ref(), Path::new(""))?;
        self.send_source(Source::at(path), note.into()).await
    }

    /// Not for programs: [`Topic::send_file`] for a file that has no path, as from Android's gallery.
    #[doc(hidden)]
    pub async fn send_open_file(&self, file: File, note: Bytes) -> Result<()> {
        self.send_source(Source::of(file), note).await
    }

    async fn send_source(
        &self,
        open: impl Future<Output = Result<Source>> + Send + 'static,
        note: Bytes,
    ) -> Result<()> {
        self.log()?;
        if note.len() > MAX_NOTE {
            return Err(Error::argument("note", format!("{} bytes, at most {MAX_NOTE} are allowed", note.len())));
        }

        let topic = self.clone();
        let send = async move {
            let sent = topic.inner.parts.token.run_until_cancelled(topic.send_in_turn(open, note)).await;
            sent.ok_or(Error::Closed("the topic"))?
        };
        send_order::run_as_task(Box::pin(send)).await
    }

    async fn send_in_turn(&self, open: impl Future<Output = Result<Source>>, note: Bytes) -> Result<()> {
        let Features { delivery, control, files, .. } = self.v2_features()?;
        let log = self.log()?;
        let _turn = files.turn.lock().await;
        let waiting = file_transfer::waiting_copies(log);

        let source = open.await?;
        file_transfer::ensure_fit(log, source.size())?;
        self.ensure_message_fits(piece::largest_message(source.size(), &note))?;
        let source = source.hash(note).await?;

        // During a suspension, another process may go on with the file in this log.
        log.resumed().await;
        let author = *control.id().as_bytes();
        let keepers = delivery.replica().connected_keepers();
        for index in file_transfer::plan(log, author, &source.head, &waiting, &keepers)? {
            // A slow link only delays, so a piece waits for its turn without a limit.
            self.send("send_file", Duration::MAX, source.piece(index).await?, Scope::Swarm).await?;
        }

        log.flush_and_check_files().await?;
        file_transfer::retire_earlier_copies(log, author, &source.head);
        Ok(())
    }

    /// What `sync` says if these messages are lost because a keeper is too small for a file.
    pub(super) fn file_error(&self, lost: &UnansweredMessages) -> Option<Error> {
        let (keeper, log_size) = self.v2_features().ok()?.delivery.replica().small_keeper(lost)?;
        let keeper = HEXLOWER.encode(&keeper);
        let problem = match log_size {
            Some(size) => format!("cannot hold that file with a log.size of {size} bytes, so raise that limit"),
            None => "has trimmed a part of that file before its log.size was raised".to_owned(),
        };
        Some(Error::FileLost(format!("the keeper {keeper} {problem}")))
    }

    fn ensure_message_fits(&self, size: usize) -> Result<()> {
        let limit = self.max_message_size();
        if size <= limit {
            return Ok(());
        }
        Err(Error::argument("delivery.max_payload", format!("{limit} bytes, but a piece of this file has {size}")))
    }

    /// Saves a received piece of a file in a folder, and tells how far that file has come. `None` if the message is no piece.
    ///
    /// It returns when the piece is on disk, so the message then counts as handled. Pieces may come in any order, and more than once.
    /// With the last piece, the file is verified, and the result has its [`path`](SavedFile::path). The path comes again after a kill,
    /// and once for each time that the file is sent again. The file's name comes from its author and its digest, and never from its note.
    ///
    /// The folder is made if need be, and only one process may save into it. Incomplete files lie in its subfolder `.dtt-partial`, until
    /// they have got no piece for `log.keep`. A malformed piece, and a file that differs from its digest, give `None` and a warning.
    ///
    /// The topic needs a log, because a reader without one would lose pieces whenever it restarts or falls behind. See
    /// [`Topic::send_file`] for an example.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the topic has no log.
    /// - `System`: the folder cannot be written, as on a full disk. The call can be repeated.
    /// - `Closed`: the topic is closed.
    pub async fn save_piece(&self, message: &Message, folder: impl AsRef<Path>) -> Result<Option<SavedFile>> {
        let origin = message.origin;
        let author = origin.map_or(message.delivered_from, |origin| origin.author);
        let is_signed = origin.is_some_and(|origin| origin.signed);
        self.save_piece_of(author, is_signed, message.content.clone(), folder.as_ref().to_owned()).await
    }

    /// Not for programs: [`Topic::save_piece`] for a binding that has its own type for messages.
    #[doc(hidden)]
    pub async fn save_piece_of(
        &self,
        author: EndpointId,
        is_signed: bool,
        content: Bytes,
        folder: PathBuf,
    ) -> Result<Option<SavedFile>> {
        let log = self.log()?;
        self.inner.parts.membership.ensure_open()?;
        let folder = expand_home("folder", &folder, Path::new(""))?;
        self.v2_features()?.files.saver.save(log, self.id(), (author, is_signed), &content, folder).await
    }
}
