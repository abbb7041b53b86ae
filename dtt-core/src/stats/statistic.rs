//! What the table of statistics is made of: one line declares a statistic in every language, and its counter.

use std::{
    fmt::Debug,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// A snapshot of numbers, for programs that show or export all of them.
///
/// ```
/// use dtt_core::{TopicStats, statistics::{Statistics, Value}};
///
/// let mut names = Vec::new();
/// TopicStats::default().each(&mut |statistic| match statistic.value {
///     Value::Count(0) | Value::Time(None) => names.push(statistic.name),
///     _ => {}
/// });
/// assert!(names.contains(&"received"));
/// ```
pub trait Statistics {
    /// The name of its structure.
    fn name(&self) -> &'static str;

    /// What the numbers say: some paragraphs of Markdown.
    fn doc(&self) -> &'static str;

    /// Visits every statistic, in the order of the table.
    fn each(&self, visit: &mut dyn FnMut(Statistic<'_>));
}

/// A line of the table, with its value.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Statistic<'a> {
    /// The name of its field.
    pub name: &'static str,
    /// What it counts.
    pub doc: &'static str,
    /// Its place in the arrays of C, which never changes. A part has none.
    pub place: Option<usize>,
    /// Its value.
    pub value: Value<'a>,
}

/// The value of a statistic.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum Value<'a> {
    /// A number.
    Count(u64),
    /// A time. None if it has not happened.
    Time(Option<Duration>),
    /// Statistics that belong together.
    Part(&'a dyn Statistics),
}

impl Debug for Statistic<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Statistic").field("name", &self.name).field("value", &self.value).finish_non_exhaustive()
    }
}

impl Debug for Value<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Value::Count(count) => count.fmt(f),
            Value::Time(time) => time.fmt(f),
            Value::Part(part) => f.write_str(part.name()),
        }
    }
}

/// Costs one atomic addition.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    pub(crate) fn set(&self, n: u64) {
        self.0.store(n, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The type of a statistic, and what counts it.
pub(crate) trait Counted {
    type Counter: Debug + Default;

    fn read(counter: &Self::Counter) -> Self;

    fn value(&self) -> Value<'_>;
}

impl Counted for u64 {
    type Counter = Counter;

    fn read(counter: &Counter) -> Self {
        counter.get()
    }

    fn value(&self) -> Value<'_> {
        Value::Count(*self)
    }
}

impl Counted for usize {
    type Counter = Counter;

    fn read(counter: &Counter) -> Self {
        counter.get() as usize
    }

    fn value(&self) -> Value<'_> {
        Value::Count(*self as u64)
    }
}

impl Counted for Option<Duration> {
    type Counter = OnceLock<Duration>;

    fn read(counter: &OnceLock<Duration>) -> Self {
        counter.get().copied()
    }

    fn value(&self) -> Value<'_> {
        Value::Time(*self)
    }
}

/// Declares groups of statistics: the public structures, and structures of counters with the same fields.
///
/// ```text
/// name: Type = PLACE;
/// ```
///
/// The place is that in the arrays of C. It never changes, and a new statistic of a topic or a node takes the next free one. A
/// part has none. The comments are the documentation in every language. A new line comes last in its structure, since programs
/// may make one by position.
macro_rules! statistics {
    ($(
        $(#[doc = $doc:literal])+
        $([$derive:ident])? $name:ident counted by $counts:ident {
            $($(#[doc = $about:literal])+ $field:ident: $type:ty $(= $place:literal)?;)+
        }
    )+) => {$(
        $(#[doc = $doc])+
        #[derive(Debug, Clone, $($derive,)? Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct $name {
            $($(#[doc = $about])+ pub $field: $type,)+
        }

        #[derive(Debug, Default)]
        // Statistics that are computed on demand leave their counter unused.
        #[allow(dead_code)]
        pub(crate) struct $counts {
            $(pub(crate) $field: <$type as $crate::stats::statistic::Counted>::Counter,)+
        }

        impl $crate::stats::statistic::Counted for $name {
            type Counter = $counts;

            fn read(counter: &$counts) -> Self {
                Self { $($field: <$type as $crate::stats::statistic::Counted>::read(&counter.$field),)+ }
            }

            fn value(&self) -> $crate::stats::statistic::Value<'_> {
                $crate::stats::statistic::Value::Part(self)
            }
        }

        impl $crate::stats::statistic::Statistics for $name {
            fn name(&self) -> &'static str {
                stringify!($name)
            }

            fn doc(&self) -> &'static str {
                concat!($($doc, "\n"),+)
            }

            fn each(&self, visit: &mut dyn FnMut($crate::stats::statistic::Statistic<'_>)) {
                $(visit($crate::stats::statistic::Statistic {
                    name: stringify!($field),
                    doc: concat!($($about),+),
                    place: statistics!(@place $($place)?),
                    value: $crate::stats::statistic::Counted::value(&self.$field),
                });)+
            }
        }
    )+};
    (@place) => { None };
    (@place $place:literal) => { Some($place) };
}
pub(crate) use statistics;
