//! One row of the option table.

use super::{
    kind::{Choice, Kind, Limits},
    setting::Setting,
};

/// Whether an option applies to a topic or to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// A topic's. A node has them too, for topics that do not set them.
    Topic,
    /// A node's alone.
    Node,
}

/// A group of options: a structure in most languages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Section {
    /// The name of its structure in Rust.
    pub name: &'static str,
    /// What the keys of its options begin with; nothing for those of a topic or a node itself.
    pub prefix: &'static str,
    /// What the group is for: Rust documentation of some paragraphs.
    pub doc: &'static str,
}

/// One option.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Row {
    /// Its name, with the group's before it: `dht.retries`.
    pub key: &'static str,
    /// Its group.
    pub section: Section,
    /// Whose it is.
    pub scope: Scope,
    /// Its type.
    pub kind: Kind,
    /// Its default, as text.
    pub default: &'static str,
    /// Its limits.
    pub limits: Limits,
    /// What its words mean, if it takes one of some words.
    pub choice: Option<Choice>,
    /// The version that had it first.
    pub since: &'static str,
    /// What it does, in a few sentences.
    pub doc: String,
}

impl Row {
    pub(crate) fn new<T: Setting>(
        section: Section,
        scope: Scope,
        key: &'static str,
        doc: &str,
        default: &'static str,
        limits: Limits,
        since: &'static str,
    ) -> Self {
        let doc = doc.split_whitespace().collect::<Vec<_>>().join(" ");
        Self { key, section, scope, kind: T::kind(&limits), default, limits, choice: T::CHOICE, since, doc }
    }

    /// Its name without the group's.
    pub fn name(&self) -> &'static str {
        self.key.rsplit_once('.').map_or(self.key, |(_, name)| name)
    }
}
