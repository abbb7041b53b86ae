//! `~` at the start of a path.

use std::path::{Path, PathBuf};

use super::error::{Error, Result};

/// Not for programs: the path with the user's home folder in place of a leading `~`. Any other path stays as it is.
///
/// `base` is the folder in which a relative path would lie, or empty for the working directory. If it has a folder named `~`, the call
/// fails: 0.1.12 took `~` literally, so that folder may have the node's key and its logs.
pub fn expand_home(argument: &'static str, path: &Path, base: &Path) -> Result<PathBuf> {
    let Ok(rest) = path.strip_prefix("~") else { return Ok(path.to_owned()) };
    let Some(home) = std::env::home_dir().filter(|home| home.is_absolute()) else {
        return Err(Error::argument(argument, "~ is given, but the user's home directory is unknown"));
    };
    // `join` would append a separator for a bare `~`.
    let expanded = PathBuf::from_iter(home.components().chain(rest.components()));

    let literal = base.join("~");
    if !literal.is_dir() {
        return Ok(expanded);
    }

    // The advice has only absolute paths, since `rm -r ~` would delete the home folder.
    let literal = std::path::absolute(&literal).unwrap_or(literal);
    let former = PathBuf::from_iter(literal.components().chain(rest.components()));
    let problem = format!(
        "{} means {}, but an earlier run may have used {}; move the content of {} into {} and remove that empty folder, or give \
         the whole path",
        path.display(),
        expanded.display(),
        former.display(),
        literal.display(),
        home.display(),
    );
    Err(Error::argument(argument, problem))
}

/// [`expand_home`] for an option whose relative path lies in the working directory.
#[cfg(feature = "net")]
pub(crate) fn expand_option(option: &'static str, path: &Option<PathBuf>) -> Result<Option<PathBuf>> {
    path.as_deref().map(|path| expand_home(option, path, Path::new(""))).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leading_tilde_by_itself_is_the_home_folder() {
        let home = std::env::home_dir().unwrap();
        let expanded = |path: &str| expand_home("dir", Path::new(path), Path::new("")).unwrap();
        assert_eq!(expanded("~"), home);
        assert_eq!(expanded("~/app/log"), home.join("app/log"));
        assert_eq!(expanded("~//app"), home.join("app"));
        for literal in ["~app", "./~/app", "app/~", "/~/app", "app~"] {
            assert_eq!(expanded(literal).as_os_str(), literal);
        }
    }
}
