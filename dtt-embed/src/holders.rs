//! Counts which of a C program's handles and calls hold each topic. Only the C ABI uses this count.
//!
//! A topic's handlers and rotation end with its last holder, and the thread that frees that holder can wait for them: see
//! [`crate::ending`]. A holder is a handle of the topic, an open queue or watch, a pending call, a join or a sync.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, Mutex, Weak},
    time::{Duration, Instant},
};

use dtt_core::{Topic, TopicId, sync::Unpoisoned};

use crate::{
    ending::{Registration, SharedCallback},
    weak_list::{alive, remember},
};

/// The holders of one node's topics.
#[derive(Debug, Default)]
pub struct Holders {
    /// By the number of the topic.
    callbacks: Mutex<HashMap<u64, UsedTopic>>,
    /// Locked after `callbacks`.
    joins: Mutex<Vec<Weak<JoinUse>>>,
    /// The rotations that the syncs in progress hold together. Locked before `callbacks`.
    syncing: Mutex<Weak<TopicCallbacks>>,
    handles: Mutex<Vec<Weak<Topic>>>,
}

/// A topic that the program has used. It is still in use if `callbacks` can be upgraded.
#[derive(Debug)]
struct UsedTopic {
    id: TopicId,
    callbacks: Weak<TopicCallbacks>,
}

impl Holders {
    /// For a new handle that keeps this topic open.
    pub fn use_topic(&self, topic: &Topic) -> TopicUse {
        let mut topics = self.callbacks.lock().unpoisoned();
        if let Some(callbacks) = topics.get(&topic.instance()).and_then(|used| used.callbacks.upgrade()) {
            return TopicUse::new(callbacks);
        }

        let callbacks = Arc::default();
        topics.retain(|_, earlier| earlier.callbacks.strong_count() > 0);
        topics.insert(topic.instance(), UsedTopic { id: *topic.id(), callbacks: Arc::downgrade(&callbacks) });

        // A join that still waits may have opened this topic.
        for join in alive(&self.joins) {
            if join.topic_id.as_ref() == Some(topic.id()) {
                join.add(TopicUse::new(Arc::clone(&callbacks)));
            }
        }
        TopicUse::new(callbacks)
    }

    /// For a new handle of the topic itself. While the handle keeps the result, a concurrent join can keep the topic open with it.
    pub fn share(&self, topic: &Topic) -> Arc<Topic> {
        let shared = Arc::new(topic.clone());
        remember(&mut self.handles.lock().unpoisoned(), &shared);
        shared
    }

    /// For a join that begins. With a `topic_id`, the join holds that topic from now on, whether it is open already or is opened later.
    pub fn begin_join(&self, topic_id: Option<TopicId>, rotation: Option<Arc<Registration>>) -> Arc<JoinUse> {
        let mut open = alive(&self.handles);
        open.retain(|topic| Some(*topic.id()) == topic_id);
        let join = Arc::new(JoinUse { topic_id, topics: Mutex::default(), _open: open, rotation });
        let topics = self.callbacks.lock().unpoisoned();
        for used in topics.values().filter(|used| Some(used.id) == topic_id) {
            if let Some(callbacks) = used.callbacks.upgrade() {
                join.add(TopicUse::new(callbacks));
            }
        }
        remember(&mut self.joins.lock().unpoisoned(), &join);
        drop(topics);

        // A sync finds its topics on another thread, so it may still find this join's.
        let syncing = self.syncing.lock().unpoisoned().upgrade();
        if let Some(rotations) = syncing {
            join.pass_to(&TopicUse::new(rotations));
        }
        join
    }

    /// For a sync, which keeps all of the node's topics open. The topics need their rotations until then, but not their handlers.
    pub fn use_rotations(&self) -> TopicUse {
        let mut syncing = self.syncing.lock().unpoisoned();
        if let Some(rotations) = syncing.upgrade() {
            return TopicUse::new(rotations);
        }

        // The joins come first, since a join that returns meanwhile passes its rotation to its topic.
        let mut rotations: Vec<_> = alive(&self.joins).iter().filter_map(|join| join.rotation.clone()).collect();
        let topics: Vec<_> =
            self.callbacks.lock().unpoisoned().values().filter_map(|used| used.callbacks.upgrade()).collect();
        for callbacks in topics {
            let callbacks = callbacks.lock().unpoisoned();
            rotations.extend(callbacks.iter().filter(|registration| !registration.callback.is_handler()).cloned());
        }

        let rotations = Arc::new(Mutex::new(rotations));
        *syncing = Arc::downgrade(&rotations);
        TopicUse::new(rotations)
    }
}

/// The handlers and rotations of one topic.
type TopicCallbacks = Mutex<Vec<Arc<Registration>>>;

/// Each handle that keeps a topic open has one. The topic's callbacks end with the last one.
///
/// The engine's own count of references would not do, since its tasks hold a topic for moments too.
#[derive(Debug, Default)]
pub struct TopicUse(Mutex<Option<Arc<TopicCallbacks>>>);

impl TopicUse {
    fn new(callbacks: Arc<TopicCallbacks>) -> Self {
        Self(Mutex::new(Some(callbacks)))
    }

    /// Keeps a callback registered until the topic's last use has ended.
    pub fn keep(&self, registration: Arc<Registration>) {
        let callbacks = self.0.lock().unpoisoned();
        let Some(callbacks) = &*callbacks else { return };

        let mut kept = callbacks.lock().unpoisoned();
        kept.retain(|earlier| !Arc::ptr_eq(earlier, &registration) && !earlier.is_released());
        kept.push(registration);
    }

    /// For a queue that is closed, and so no longer keeps its topic open.
    pub fn end(&self) {
        self.0.lock().unpoisoned().take();
    }

    /// Like [`Self::end`]. If this was the topic's last use, it stops the handlers, and returns those that still run, which may be none.
    pub fn end_handlers(&self) -> Option<RunningHandlers> {
        let callbacks = self.0.lock().unpoisoned().take()?;
        let callbacks = Arc::into_inner(callbacks)?;
        let callbacks = callbacks.lock().unpoisoned();

        let mut running = Vec::new();
        for handler in
            callbacks.iter().map(|registration| &registration.callback).filter(|callback| callback.is_handler())
        {
            handler.stop();
            if handler.is_running() {
                running.push(handler.clone());
            }
        }
        Some(RunningHandlers(running))
    }
}

/// What a join holds until it has returned, since the program may free the topic's other handles meanwhile.
///
/// The calling thread or its pending call owns it, and the join's task has only a weak reference. So the thread that gives a join up is
/// the one that ends these callbacks, and can wait for them.
#[derive(Debug)]
pub struct JoinUse {
    /// Set if the id alone tells which topic is meant.
    topic_id: Option<TopicId>,
    topics: Mutex<Vec<TopicUse>>,
    /// Keeps an open topic from closing before the join's task has found it.
    _open: Vec<Arc<Topic>>,
    /// The rotation of the join's options, which the program may free meanwhile too.
    rotation: Option<Arc<Registration>>,
}

impl JoinUse {
    /// Holds a topic that the join has found or opened.
    pub fn add(&self, topic: TopicUse) {
        self.topics.lock().unpoisoned().push(topic);
    }

    /// Leaves the rotation to the handle that the join returns.
    pub fn pass_to(&self, handle: &TopicUse) {
        if let Some(rotation) = &self.rotation {
            handle.keep(rotation.clone());
        }
    }
}

/// Handlers that are stopped, and whose last calls have not returned.
pub struct RunningHandlers(Vec<SharedCallback>);

impl fmt::Debug for RunningHandlers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningHandlers").finish_non_exhaustive()
    }
}

impl RunningHandlers {
    /// Whether no handler runs.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Waits without a limit until the handlers are released.
    pub fn wait(&self) {
        for handler in &self.0 {
            while !handler.is_released_by(Instant::now() + Duration::from_secs(3600)) {}
        }
    }
}
