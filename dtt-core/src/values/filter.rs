//! Keys, and the filters that select them. The syntax is MQTT's.

use crate::{
    base::error::{Error, Result},
    wire::v2::values::{KeyHash, MAX_KEY, hash_key, is_key},
};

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
#[derive(Debug, Clone)]
pub(crate) struct Filter(String);

impl Filter {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        check_text("filter", text)?;
        let mut levels = text.split('/').peekable();
        while let Some(level) = levels.next() {
            let is_wildcard = level == "+" || level == "#" && levels.peek().is_none();
            if !is_wildcard && level.contains(['+', '#']) {
                let rule = "+ and # must each be a whole level, and # the last one";
                return Err(Error::argument("filter", format!("{text:?} is given, but {rule}")));
            }
        }
        Ok(Self(text.to_owned()))
    }

    /// The one key that a filter without wildcards matches.
    pub(super) fn only_key(&self) -> Option<KeyHash> {
        is_key(&self.0).then(|| hash_key(&self.0))
    }

    pub(super) fn matches(&self, key: &str) -> bool {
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
