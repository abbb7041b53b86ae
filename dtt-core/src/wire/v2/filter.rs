//! Keys, and the filters that select them. The syntax is MQTT's.

#![cfg_attr(not(feature = "net"), allow(dead_code))]

use serde::{Deserialize, Serialize};

use crate::base::error::{Error, Result};

pub(crate) const MAX_KEY: usize = 255;
/// The most filters in `values.keys`.
pub(crate) const MAX_FILTERS: usize = 16;

pub(crate) fn is_key(key: &str) -> bool {
    (1..=MAX_KEY).contains(&key.len()) && !key.contains(['\0', '+', '#'])
}

pub(crate) fn check_key(key: &str) -> Result<()> {
    check_text("key", key)?;
    if !is_key(key) {
        return Err(Error::argument("key", format!("{key:?} has + or #, which only a filter may have")));
    }
    Ok(())
}

fn check_text(argument: &'static str, text: &str) -> Result<()> {
    if !(1..=MAX_KEY).contains(&text.len()) {
        return Err(Error::argument(argument, format!("{} bytes, 1 to {MAX_KEY} are allowed", text.len())));
    }
    if text.contains('\0') {
        return Err(Error::argument(argument, format!("{text:?} has a NUL character")));
    }
    Ok(())
}

/// Levels with `/` between them. `+` matches one level, and a final `#` zero or more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Filter(String);

impl TryFrom<String> for Filter {
    type Error = Error;

    fn try_from(text: String) -> Result<Self> {
        Self::parse(&text)
    }
}

impl Filter {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        check_text("filter", text)?;
        let mut levels = text.split('/').peekable();
        while let Some(level) = levels.next() {
            let is_final_hash = level == "#" && levels.peek().is_none();
            let is_wildcard = level == "+" || is_final_hash;
            if !is_wildcard && level.contains(['+', '#']) {
                let rule = "+ and # must each be a whole level, and # the last one";
                return Err(Error::argument("filter", format!("{text:?} is given, but {rule}")));
            }
        }
        Ok(Self(text.to_owned()))
    }

    /// The one key that a filter without wildcards matches.
    pub(crate) fn only_key(&self) -> Option<&str> {
        is_key(&self.0).then_some(&self.0)
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The levels before the first wildcard. This is among the [`prefixes`] of each matching key.
    pub(crate) fn prefix(&self) -> &str {
        match self.0.find(['+', '#']) {
            Some(wildcard) => &self.0[..wildcard.saturating_sub(1)],
            None => &self.0,
        }
    }

    /// Whether some key matches both filters.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let mut ours = self.0.split('/');
        let mut theirs = other.0.split('/');
        loop {
            match (ours.next(), theirs.next()) {
                (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
                (Some(one), Some(other)) if one == other || one == "+" || other == "+" => {}
                _ => return false,
            }
        }
    }

    pub(crate) fn matches(&self, key: &str) -> bool {
        let mut levels = key.split('/');
        for wanted in self.0.split('/') {
            if wanted == "#" {
                return true;
            }
            if levels.next().is_none_or(|level| wanted != "+" && wanted != level) {
                return false;
            }
        }
        levels.next().is_none()
    }
}

/// A key's first levels, from none to all.
pub(crate) fn prefixes(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('/').map(|(at, _)| &key[..at]).chain(["", key])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_match_as_in_mqtt() {
        let keys = ["a", "a/", "a/b", "a/b/c", "/a", "ab"];
        for (filter, expected) in [
            ("#", &keys[..]),
            ("a", &["a"]),
            ("a/#", &["a", "a/", "a/b", "a/b/c"]),
            ("a/+", &["a/", "a/b"]),
            ("+", &["a", "ab"]),
            ("+/+", &["a/", "a/b", "/a"]),
            ("+/b/#", &["a/b", "a/b/c"]),
            ("A", &[]),
        ] {
            let filter = Filter::parse(filter).unwrap();
            assert_eq!(Vec::from_iter(keys.into_iter().filter(|key| filter.matches(key))), expected, "{filter:?}");
            assert!(expected.iter().all(|key| prefixes(key).any(|prefix| prefix == filter.prefix())), "{filter:?}");
        }
    }

    #[test]
    fn filters_overlap_if_a_key_matches_both() {
        let keys = ["a", "b", "a/a", "a/b", "b/a", "b/b", "a/b/c"];
        let filters = ["#", "+", "a", "b", "a/#", "a/+", "+/b", "b/a", "+/b/#", "a/b/c"];
        let filters = filters.map(|text| Filter::parse(text).unwrap());
        for one in &filters {
            for other in &filters {
                let expected = keys.iter().any(|key| one.matches(key) && other.matches(key));
                assert_eq!(one.overlaps(other), expected, "{one:?}, {other:?}");
            }
        }
    }

    #[test]
    fn errors_name_the_argument_the_limit_and_the_value() {
        assert!(check_key(&"k".repeat(255)).is_ok() && Filter::parse(&"k".repeat(255)).is_ok());
        assert_eq!(check_key(&"ü".repeat(128)).unwrap_err().to_string(), "key: 256 bytes, 1 to 255 are allowed");
        for key in ["", "a/+", "#", "a\0"] {
            assert!(check_key(key).unwrap_err().to_string().starts_with("key: "));
        }
        for filter in ["", "a+", "#/a", "a/b#", "a\0", &"k".repeat(256)] {
            assert!(Filter::parse(filter).unwrap_err().to_string().starts_with("filter: "));
        }
    }
}
