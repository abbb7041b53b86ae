//! How a program sets, reads and watches retained values.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use bytes::Bytes;

use super::Topic;
use crate::{
    access::Access,
    base::{
        error::{Error, Result},
        time::{Instant, timeout},
    },
    topic::send_order::{Place, run_as_task},
    values::{SetOptions, Value, ValueWatch, Values},
    wire::v2::{
        filter::{Filter, check_key},
        replication::MAX_KEEPERS,
    },
};

impl Topic {
    /// Sets a key's retained value, which replaces the earlier one on every member.
    ///
    /// It returns once the write is in this node's table. With a log, that works offline unless the node is suspended,
    /// and the write survives a crash of the process. Without a log, the first write waits until the node has caught up
    /// with another member. To wait for keepers too, or to change the time limit of 30 s, use [`Topic::set_with`].
    /// Members read the value with [`Topic::watch`] or [`Topic::values`].
    ///
    /// A key has 1 to 255 bytes of UTF-8 without NUL, `+` or `#`, and a slash separates its levels. A write wins over
    /// every value of its key that this node has seen. Of concurrent writes, the same one wins everywhere: the later,
    /// if the writers' clocks are right. This node's writes take effect on it in the order in which their futures were
    /// first polled, whatever their keys.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the key is invalid.
    /// - `TooLarge`: the content exceeds 64 KiB.
    /// - `Timeout`: nothing was written within 30 s, as when a node without a log is alone.
    /// - `Refused`: the table would exceed `values.size`, or the topic is managed and this node may not write.
    /// - `System`: the log cannot be written, as on a full disk.
    /// - `Closed`: the topic is closed.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> anyhow::Result<()> {
    /// # use dtt_core::*;
    /// # use std::time::Duration;
    /// # let testnet = Testnet::new()?;
    /// # let alice = Node::spawn(testnet.node_config()).await?;
    /// # let bob = Node::spawn(testnet.node_config()).await?;
    /// let hers = alice.join("home", "our secret", JoinOptions::default()).await?;
    /// let his = bob.join("home", "our secret", JoinOptions::default()).await?;
    /// hers.joined().await?;
    ///
    /// hers.set("doors/front", "open").await?;
    /// hers.set("doors/front", "closed").await?;
    ///
    /// let doors = his.values("doors/+", Duration::from_secs(30)).await?;
    /// assert_eq!(doors["doors/front"].content, Some("closed".into()));
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # Ok(()) }
    /// ```
    pub async fn set(&self, key: &str, content: impl Into<Bytes>) -> Result<()> {
        self.set_with(key, content, SetOptions::default()).await
    }

    /// [`Topic::set`] with a time limit, or with a wait for keepers. If that wait times out, the write has happened all the same.
    pub async fn set_with(&self, key: &str, content: impl Into<Bytes>, options: SetOptions) -> Result<()> {
        run_as_task(Box::pin(self.begin_write(key.to_owned(), Some(content.into()), options))).await
    }

    /// Deletes a key's value on every member. It is a write like [`Topic::set`], and the key keeps its place in `values.size`.
    pub async fn delete(&self, key: &str) -> Result<()> {
        self.delete_with(key, SetOptions::default()).await
    }

    /// [`Topic::delete`] with a time limit, or with a wait for keepers.
    pub async fn delete_with(&self, key: &str, options: SetOptions) -> Result<()> {
        run_as_task(Box::pin(self.begin_write(key.to_owned(), None, options))).await
    }

    /// Not for programs: sets a value, or without a content deletes it. The write takes its place now, whenever it is first polled.
    #[doc(hidden)]
    pub fn write_in_order(
        &self,
        key: String,
        content: Option<Vec<u8>>,
        stores: Option<usize>,
        limit: Duration,
    ) -> impl Future<Output = Result<()>> + use<> {
        self.begin_write(key, content.map(Bytes::from), SetOptions { stores, timeout: limit })
    }

    /// Not for programs: before a write, fetches the value that the responding members have for its key, also on a leaf that follows no
    /// values. Returns whether that has succeeded within `limit`. A write that would be refused fails here, without that wait.
    #[doc(hidden)]
    pub async fn prepare_write(&self, key: &str, content: Option<&[u8]>, limit: Duration) -> Result<bool> {
        check_write(key, content)?;
        let values = self.open_values()?;
        values.check_room(key, content)?;
        let fetch = async {
            self.until_writable(limit).await?;
            Ok(self.dialing_while(values.fetch(key)).await)
        };
        timeout(limit, Box::pin(self.while_open(fetch))).await.unwrap_or(Ok(false))
    }

    /// The value that this node has for a key now. It asks no other member.
    pub fn get(&self, key: &str) -> Result<Option<Value>> {
        check_key(key)?;
        Ok(self.open_values()?.get(key))
    }

    /// The values whose keys match a filter, once this node has all that its neighbors and the responding keepers had at the call.
    ///
    /// In a filter, `+` matches one level, and a final `#` zero or more. Fails with `TIMEOUT` after `limit`, which is the outcome if no other
    /// member is there. Fails with `REFUSED` if those members have more values than this node has room for.
    pub async fn values(&self, filter: &str, limit: Duration) -> Result<BTreeMap<String, Value>> {
        let filter = Filter::parse(filter)?;
        let values = self.open_values()?;
        values.check_filter(&filter)?;
        let _call = self.inner.parts.discovery.begin_call();
        let caught_up = timeout(limit, Box::pin(self.while_open(values.catch_up(&filter)))).await;
        let what = match self.is_joined() {
            true => "values",
            false => "values: this node has no neighbor; local_values returns what the node has, and does not wait",
        };
        let timed_out = Error::Timeout { what, after: limit };
        caught_up.unwrap_or_else(|_| Err(self.no_keeper("values", limit, false).unwrap_or(timed_out)))?;
        Ok(values.matching(&filter))
    }

    /// Like [`Topic::values`], but with what this node has now. It asks no other member, so it works offline.
    pub fn local_values(&self, filter: &str) -> Result<BTreeMap<String, Value>> {
        let filter = Filter::parse(filter)?;
        Ok(self.open_values()?.matching(&filter))
    }

    /// Follows the retained values whose keys match a filter.
    ///
    /// In a filter, `+` matches one level of a key, and a final `#` zero or more.
    ///
    /// The call returns at once. [`ValueWatch::next`] yields the values that this node has now, in the order of their
    /// keys, and then each change, this node's own too, until the topic closes.
    ///
    /// [`Value::replayed`] tells present values from changes. A deleted key has no content. A slow reader skips
    /// intermediate values of a key, and always gets the latest. To wait until the node has the other members' values,
    /// use [`Topic::values`].
    ///
    /// # Errors
    ///
    /// - `InvalidArgument`: the filter is invalid, or `values.keys` excludes every key that it could match.
    /// - `Refused`: this node was removed from the managed topic.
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
    /// let hers = alice.join("home", "our secret", JoinOptions::default()).await?;
    /// let his = bob.join("home", "our secret", JoinOptions::default()).await?;
    /// hers.joined().await?;
    ///
    /// let doors = his.watch("doors/+")?;
    /// hers.set("lights/hall", "on").await?;
    /// hers.set("doors/front", "open").await?;
    ///
    /// let value = doors.next().await.expect("the topic is open");
    /// assert_eq!(value.key, "doors/front");
    /// assert_eq!(value.content, Some("open".into()));
    /// # alice.close().await?;
    /// # bob.close().await?;
    /// # Ok(()) }
    /// ```
    pub fn watch(&self, filter: &str) -> Result<ValueWatch> {
        let filter = Filter::parse(filter)?;
        let values = self.open_values()?;
        values.check_filter(&filter)?;
        Ok(values.watch(filter, self.inner.clone()))
    }

    fn begin_write(
        &self,
        key: String,
        content: Option<Bytes>,
        options: SetOptions,
    ) -> impl Future<Output = Result<()>> + use<> {
        let topic = self.clone();
        let place = self.inner.send_order.writes.take_place();
        async move { Box::pin(topic.write_value(&key, content, options, place)).await }
    }

    /// Runs a step that may wait for other members. If the step has to wait, a topic that lacks a neighbor dials more often meanwhile.
    async fn dialing_while<T>(&self, step: impl Future<Output = T>) -> T {
        let dial = async {
            let _call = self.inner.parts.discovery.begin_call();
            pending().await
        };
        tokio::select! {
            biased;
            done = step => done,
            never = dial => never,
        }
    }

    async fn write_value(&self, key: &str, content: Option<Bytes>, options: SetOptions, place: Place) -> Result<()> {
        let what = if content.is_some() { "set" } else { "delete" };
        let SetOptions { stores, timeout: limit } = options;
        let began = Instant::now();

        check_write(key, content.as_deref())?;
        if let Some(stores) = stores.filter(|stores| *stores > MAX_KEEPERS) {
            return Err(Error::argument("stores", format!("{stores}, at most {MAX_KEEPERS} are allowed")));
        }

        let values = self.open_values()?;
        let prepare = async {
            // Ahead of the write's turn, so that the lookups of many writes share their round trips.
            self.until_writable(limit).await?;
            self.dialing_while(values.look_up(key, place.turn())).await?;
            place.turn().await;

            // Meanwhile, the node may have been suspended, closed or removed.
            self.until_writable(limit).await?;
            match self.own_log() {
                Some(log) => log.wait_for_capacity().await,
                None => Ok(()),
            }
        };
        timeout(limit, self.while_open(prepare)).await.unwrap_or_else(|_| {
            let why = match self.own_log() {
                _ if self.context().mode.is_suspended() => "nothing was written, since the node is suspended",
                _ if !place.is_first() => "nothing was written, since an earlier write was still waiting",
                Some(_) => "nothing was written, since the disk is slow",
                None => "nothing was written: without a log, the first write has to catch up with another member",
            };
            Err(Error::ValueTimeout { what, after: limit, is_written: false, why })
        })?;

        self.v2_features()?.ensure_unsealed()?;
        let write = values.write(key, content.as_deref())?;
        // The wait for keepers holds up no other call, since they may be away for long.
        drop(place);

        let Some(stores) = stores else { return Ok(()) };
        let confirm = async {
            self.dialing_while(values.confirm(write, stores)).await;
            Ok(())
        };
        let confirmed = timeout(limit.saturating_sub(began.elapsed()), self.while_open(confirm)).await;
        let why = if values.has_full_keeper() {
            "this node has the write and goes on spreading it, but a keeper's table is full, at twice that keeper's values.size"
        } else {
            "this node has the write and goes on spreading it, but too few members have confirmed it"
        };
        let timed_out = Error::ValueTimeout { what, after: limit, is_written: true, why };
        confirmed.unwrap_or_else(|_| Err(self.no_keeper(what, limit, true).unwrap_or(timed_out)))
    }

    async fn until_writable(&self, limit: Duration) -> Result<()> {
        self.resumed().await?;
        if let Some(access) = self.own_access() {
            access.ensure_writer(limit / 2).await?;
        }
        if self.inner.parts.token.is_cancelled() {
            return Err(Error::Closed("the topic"));
        }
        Ok(())
    }

    fn open_values(&self) -> Result<&Arc<Values>> {
        let features = self.inner.outbound.features();
        let features = features.ok_or_else(|| Error::argument("protocol", "v1, but only topics of v2 have values"))?;
        self.own_access().map_or(Ok(()), Access::ensure_not_removed)?;
        self.inner.parts.membership.ensure_open()?;
        Ok(&features.values)
    }
}

fn check_write(key: &str, content: Option<&[u8]>) -> Result<()> {
    check_key(key)?;
    match content.map(<[u8]>::len) {
        Some(size) if size > Value::MAX_CONTENT => Err(Error::ValueTooLarge { size, limit: Value::MAX_CONTENT }),
        _ => Ok(()),
    }
}
