//! Every option in one table, and options as text.
//!
//! [`rows`] is the table: key, type, default, limits, documentation. All other languages' options, and `docs/options.md`,
//! are made from it. [`Options`] holds those that were set, for programs that get them as text: from a file, a command line,
//! or another language. Rust programs have the builders of [`crate::TopicConfig`] and `NodeConfig` as well.
//!
//! ```
//! use std::time::Duration;
//! use dtt_core::options::Options;
//!
//! let mut options = Options::new();
//! options.set("dht.get_timeout", "2500ms")?;
//! options.set_all("event_capacity=64,dht.bootstrap=192.0.2.1:6881,router.example:6881")?;
//! assert_eq!(options.get("dht.get_timeout")?, "2500ms");
//! assert_eq!(options.get("dht.retries")?, "3");
//! assert_eq!(options.to_config().dht_config().get_timeout(), Duration::from_millis(2500));
//! let error = options.set("dht.retry", "5").unwrap_err();
//! assert_eq!(error.to_string(), "options: \"dht.retry\" is not an option; did you mean dht.retries?");
//! # Ok::<(), dtt_core::Error>(())
//! ```

use std::{collections::BTreeMap, fmt, sync::LazyLock};

use crate::{
    base::{
        error::{Error, Result, shown},
        redaction::redact_tokens,
    },
    config::{
        TopicConfig, ambiguous_argument, ambiguous_limit,
        table::{DEFAULT, Group, WORDS, joined},
    },
};

#[cfg(feature = "net")]
use super::config::NodeConfig as Root;
#[cfg(not(feature = "net"))]
use crate::config::TopicConfig as Root;
pub use crate::config::table::{
    Choice, Kind, Limits, Row, Scope, Section, Word, parse_size, parse_time, show_size, show_time,
};

/// The table of all options, a node's first.
pub fn rows() -> &'static [Row] {
    static ROWS: LazyLock<Vec<Row>> = LazyLock::new(Root::rows);
    &ROWS
}

/// The row of a key. The error names similar keys.
pub fn row(key: &str) -> Result<&'static Row> {
    rows().iter().find(|row| row.key == key).ok_or_else(|| {
        let nearest = nearest_keys(key).join(" or ");
        let hint = if nearest.is_empty() { String::new() } else { format!("; did you mean {nearest}?") };
        Error::argument("options", format!("{} is not an option{hint}", shown(key)))
    })
}

/// The keys of this name in any group. If there are none, the key with the most similar spelling, unless most of it differs.
fn nearest_keys(key: &str) -> Vec<&'static str> {
    let key = key.to_ascii_lowercase().replace('-', "_");
    // Most people mean the node's own port, which has no option of that name.
    if key == "port" {
        return vec!["bind_addresses", "dht.port"];
    }

    let with_dot = rows().iter().filter(|row| row.key.replace('.', "_") == key.replace('.', "_"));
    let in_group = rows().iter().filter(|row| row.name() == key && row.key != key);
    let namesakes: Vec<_> = with_dot.chain(in_group).map(|row| row.key).collect();
    if !namesakes.is_empty() {
        return namesakes;
    }
    let distance = |row: &Row| {
        let whole = strsim::damerau_levenshtein(&key, row.key);
        if key.contains('.') { whole } else { whole.min(strsim::damerau_levenshtein(&key, row.name())) }
    };
    let nearest = rows().iter().min_by_key(|row| (distance(row), row.key));
    Vec::from_iter(nearest.filter(|row| 2 * distance(row) < key.len()).map(|row| row.key))
}

/// A layer of options. Unset ones are inherited: by a topic from its node, and by a node from the defaults.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Options {
    /// The texts, as [`Group::get`] writes them, by their place in the table.
    set: BTreeMap<usize, String>,
}

/// Shows no relay's token.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Options ")?;
        f.debug_map().entries(self.iter().map(|(row, text)| (row.key, redact_tokens(text)))).finish()
    }
}

impl Options {
    /// An empty set of options.
    pub fn new() -> Self {
        Self::default()
    }

    /// Those that differ from the defaults in this configuration. Its secret key is no option. Fails if one of them is
    /// outside its limits.
    #[cfg(feature = "net")]
    pub fn of_node(config: &crate::node::config::NodeConfig) -> Result<Self> {
        config.check()?;
        let differs = |(place, row): (usize, &Row)| {
            let text = config.get(row.key)?;
            (text != row.default).then_some((place, text))
        };
        Ok(Self { set: rows().iter().enumerate().filter_map(differs).collect() })
    }

    /// Sets an option by its key. The word `default` sets it to its default.
    ///
    /// What is wrong with the text is told at once. What concerns several options is checked when they are used. An ambiguous
    /// limit of the log, such as `log.keep=6m`, causes a warning.
    pub fn set(&mut self, key: &str, text: &str) -> Result<()> {
        self.set_quietly(key, text)?;

        if let Some(warning) = ambiguous_argument(key, text) {
            warn(&warning);
        }

        Ok(())
    }

    fn set_quietly(&mut self, key: &str, text: &str) -> Result<()> {
        let row = row(key)?;
        let text = if text == DEFAULT { row.default } else { text };
        let mut scratch = Root::default();
        scratch.set(key, text).unwrap_or(Ok(())).map_err(|problem| Error::argument(row.key, problem))?;
        let text = scratch.get(key).unwrap_or_else(|| text.to_owned());
        self.set.insert(place(row), text);
        Ok(())
    }

    /// Sets an option that is a list.
    pub fn set_list(&mut self, key: &str, entries: &[String]) -> Result<()> {
        let row = row(key)?;
        let wrong = |entry: &String| {
            if entry.is_empty() {
                Some("is an empty entry")
            } else if entry.contains(',') {
                Some("is a list in one entry; split it at its commas")
            } else {
                WORDS.contains(&entry.as_str()).then_some("is a word for the whole option, not an entry of a list")
            }
        };
        if let Some((entry, problem)) = entries.iter().find_map(|entry| Some((entry, wrong(entry)?))) {
            return Err(Error::argument(row.key, format!("{} {problem}", shown(entry))));
        }
        self.set(key, &joined(entries))
    }

    /// Sets several options: `key=value` with commas between them. A piece without a key and `=` belongs to the list before
    /// it, as in `dht.bootstrap=192.0.2.1:6881,192.0.2.2:6881,event_capacity=64`. A text with a line end is read as a file:
    /// it may have comments, and errors name their line. `docs/options.md` has the syntax. If one option is wrong, none is set.
    pub fn set_all(&mut self, text: &str) -> Result<()> {
        for warning in self.set_all_quietly(text)?.values() {
            warn(warning);
        }

        Ok(())
    }

    /// [`Options::set_all`], which returns its warnings by their keys. For `dtt keep`, and not a part of the API.
    #[doc(hidden)]
    pub fn set_all_quietly(&mut self, text: &str) -> Result<BTreeMap<String, String>> {
        let mut changed = self.clone();
        let mut warnings = BTreeMap::new();

        crate::config::option_text::parse(text, rows(), |key, value| {
            match ambiguous_limit(key, value) {
                Some(warning) => warnings.insert(key.to_owned(), warning),
                None => warnings.remove(key),
            };
            changed.set_quietly(key, value)
        })?;

        *self = changed;
        Ok(warnings)
    }

    /// An option as text: what it was set to, or its default.
    pub fn get(&self, key: &str) -> Result<&str> {
        let row = row(key)?;
        Ok(self.set.get(&place(row)).map_or(row.default, String::as_str))
    }

    /// What an option was set to, if it was.
    pub fn get_set(&self, key: &str) -> Result<Option<&str>> {
        Ok(self.set.get(&place(row(key)?)).map(String::as_str))
    }

    /// The options that were set, in the order of the table.
    pub fn iter(&self) -> impl Iterator<Item = (&'static Row, &str)> {
        self.set.iter().map(|(place, text)| (&rows()[*place], text.as_str()))
    }

    /// Sets what the others have set.
    pub fn extend(&mut self, others: &Options) {
        self.set.extend(others.set.iter().map(|(place, text)| (*place, text.clone())));
    }

    /// Refuses options of a node alone, by name: a topic cannot have them.
    pub fn check_topic(&self) -> Result<()> {
        match self.iter().find(|(row, _)| row.scope == Scope::Node) {
            Some((row, text)) => {
                let problem = format!("{} is given for a topic, but this is an option of the node", shown(text));
                Err(Error::argument(row.key, problem))
            }
            None => Ok(()),
        }
    }

    /// A topic's options: these over the defaults. Those of a node alone are left out.
    pub fn to_config(&self) -> TopicConfig {
        self.over(TopicConfig::default())
    }

    /// A topic's options: these over others. Those of a node alone are left out.
    pub fn over(&self, mut config: TopicConfig) -> TopicConfig {
        self.write(&mut config);
        config
    }

    /// A node's options: these over the defaults. Topics without options of their own have the topic options among them.
    #[cfg(feature = "net")]
    pub fn to_node_config(&self) -> crate::node::config::NodeConfig {
        let mut config = crate::node::config::NodeConfig::default();
        self.write(&mut config);
        config
    }

    /// [`Options::to_node_config`], to be completed by a secret key.
    #[cfg(feature = "net")]
    pub fn to_node_builder(&self) -> crate::node::config::NodeConfigBuilder {
        self.to_node_config().into_builder()
    }

    fn write(&self, config: &mut impl Group) {
        for (row, text) in self.iter() {
            // It was checked when it was set.
            let _ = config.set(row.key, text);
        }
    }
}

#[cfg_attr(not(feature = "net"), expect(unused_variables, reason = "such a build has no diagnostic log"))]
fn warn(warning: &str) {
    #[cfg(feature = "net")]
    tracing::warn!(target: "dtt::node", "{warning}");
}

fn place(row: &'static Row) -> usize {
    rows().iter().position(|other| std::ptr::eq(row, other)).unwrap_or_default()
}

#[cfg(all(test, feature = "net"))]
mod tests;
