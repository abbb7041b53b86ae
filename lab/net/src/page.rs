use std::{fs, path::Path};

use anyhow::{Context, Result};

/// Puts a table into a page, between `<!-- NAME -->` and `<!-- /NAME -->`.
pub fn put_table(page: &Path, name: &str, table: &str) -> Result<()> {
    let (begin, end) = (format!("<!-- {name} -->"), format!("<!-- /{name} -->"));
    let text = fs::read_to_string(page).with_context(|| format!("{} is not read", page.display()))?;
    let (before, rest) = text.split_once(&begin).with_context(|| format!("{} has no {begin}", page.display()))?;
    let (_, after) = rest.split_once(&end).with_context(|| format!("{} has no {end}", page.display()))?;
    Ok(fs::write(page, format!("{before}{begin}\n{table}{end}{after}"))?)
}
