//! Parses several options as people write them. `docs/options.md` has the syntax.

use super::table::{DEFAULT, Kind, Limits, Row, WORDS};
use crate::base::{
    error::{Error, Result, shown},
    home::expand_home,
};

const LINE_ENDS: [char; 5] = ['\n', '\r', '\u{85}', '\u{2028}', '\u{2029}'];
/// Opening and closing quotes. Word processors substitute the curly ones.
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('\u{201C}', '\u{201D}'), ('\u{2018}', '\u{2019}')];

/// Calls `set` with each key and its normalized value; for a list, at the end of each of its lines.
pub(crate) fn parse(text: &str, rows: &[Row], set: impl FnMut(&str, &str) -> Result<()>) -> Result<()> {
    let mut parser = Parser { rows, set, is_file: text.contains(LINE_ENDS), current: None, ends_with_comma: false };
    // Concatenated files have byte order marks in the middle.
    let text = text.replace("\r\n", "\n").replace('\u{FEFF}', "");
    text.split(LINE_ENDS).zip(1u64..).try_for_each(|(line, number)| {
        parser.line(line.trim()).map_err(|error| match error {
            Error::InvalidArgument { argument, problem } if parser.is_file => {
                Error::argument(argument, format!("{problem} (line {number})"))
            }
            error => error,
        })
    })
}

struct Parser<'a, F> {
    rows: &'a [Row],
    set: F,
    /// Only a file has comments: programs format paths into single lines, without quotes.
    is_file: bool,
    /// The last option, and its value so far.
    current: Option<(&'a Row, String)>,
    /// Whether the last line with a value ends with a comma.
    ends_with_comma: bool,
}

/// A value, or an entry of a list.
struct Item<'a> {
    text: &'a str,
    is_quoted: bool,
    /// What follows its comma, if it has one.
    rest: Option<&'a str>,
}

impl<'a, F: FnMut(&str, &str) -> Result<()>> Parser<'a, F> {
    fn line(&mut self, line: &str) -> Result<()> {
        let is_comment = self.is_file && line.starts_with(['#', ';']);
        if line.is_empty() || is_comment {
            return Ok(());
        }
        // Any stray line would pass for a filter.
        let follows_comma = std::mem::take(&mut self.ends_with_comma);
        let is_open = |row: &Row| is_list(row) && (row.kind != Kind::Filters || follows_comma);
        // `event_capacity:64` would pass for a host and a port.
        let continues_list = self.current.as_ref().is_some_and(|(row, _)| is_open(row)) && !self.starts_with_key(line);
        if !continues_list {
            self.current = None;
        }
        let mut rest = Some(line);
        while let Some(text) = rest {
            rest = match text.split_once('=').filter(|(key, _)| is_key_like(key.trim())) {
                Some((key, value)) => self.assignment(key.trim(), value)?,
                None => self.continuation(text)?,
            };
        }
        self.flush()
    }

    /// Begins an option. Returns the rest of the line.
    fn assignment<'t>(&mut self, key: &str, text: &'t str) -> Result<Option<&'t str>> {
        self.flush()?;
        // `set` refuses an unknown key, and suggests the nearest one.
        let Some(row) = self.row(key) else { return (self.set)(&key.to_ascii_lowercase(), text).map(|()| None) };
        // Without the quote, the bracket may be a part of a key or of an IPv6 address.
        if is_list(row)
            && let Some(entries) = text.trim_start().strip_prefix('[')
            && after_quote(entries).is_some()
        {
            return self.bracketed_list(row, entries);
        }
        let item = self.item(row, text)?;
        let value = if row.kind == Kind::Path { path(row, &item)? } else { normalized(row, item.text) };
        self.current = Some((row, value));
        Ok(item.rest)
    }

    /// Reads a list as JSON and TOML write it, from behind its opening bracket. Returns the rest of the line.
    fn bracketed_list<'t>(&mut self, row: &'a Row, mut text: &'t str) -> Result<Option<&'t str>> {
        let malformed = || Error::argument(row.key, r#"a list in brackets has to be on one line, as ["a", "b"]"#);
        let mut entries = Vec::new();

        while let Some((quoted, close)) = after_quote(text) {
            let (entry, rest) = quoted.split_once(close).ok_or_else(malformed)?;
            entries.push(entry);
            text = rest.trim_start().strip_prefix(',').unwrap_or(rest);
        }

        let after_list = text.trim_start().strip_prefix(']').ok_or_else(malformed)?;
        let (stray, rest) = self.split(after_list);
        if !stray.is_empty() {
            return Err(malformed());
        }

        self.current = Some((row, entries.join(",")));
        Ok(rest)
    }

    /// Adds an item without a key to the option before it. Returns the rest of the line.
    fn continuation<'t>(&mut self, text: &'t str) -> Result<Option<&'t str>> {
        let Some((row, value)) = self.current.take() else {
            // Scripts append to a variable that may be empty.
            if let Some(rest) = text.trim_start().strip_prefix(',').or(text.is_empty().then_some("")) {
                return Ok((!rest.is_empty()).then_some(rest));
            }
            // The wrong file may be given, such as that of a secret.
            let given = if self.is_file { "a line without an option".to_owned() } else { shown(text) };
            let problem = format!("{given} is given, key=value with commas or line ends between them is needed");
            return Err(Error::argument("options", problem));
        };

        let item = self.item(row, text)?;
        if self.is_file && item.text.is_empty() && item.rest.is_none() {
            self.ends_with_comma = true;
            self.current = Some((row, value));
            return Ok(None);
        }

        let is_separate = item.is_quoted || text.starts_with(char::is_whitespace) || self.starts_with_key(text);
        // `log.outbox` without its value would pass for a filter. A plain word such as `light` is more likely one.
        let is_option = row.kind == Kind::Filters
            && !item.is_quoted
            && item.text.split([' ', ':']).next().is_some_and(|word| word.contains('.') && self.row(word).is_some());
        let is_extra_value = !is_list(row) && is_separate;
        if is_extra_value || is_option {
            return Err(Error::argument(row.key, "key=value is needed after the comma, or quotes around the value"));
        }

        self.current = Some((row, format!("{value},{}", item.text)));
        Ok(item.rest)
    }

    fn flush(&mut self) -> Result<()> {
        self.current.as_ref().map_or(Ok(()), |(row, value)| (self.set)(row.key, value))
    }

    fn item<'t>(&self, row: &Row, text: &'t str) -> Result<Item<'t>> {
        if let Some((quoted, close)) = after_quote(text) {
            let item = quoted.match_indices(close).find_map(|(end, quote)| {
                let (between, rest) = self.split(&quoted[end + quote.len()..]);
                between.is_empty().then_some(Item { text: &quoted[..end], is_quoted: true, rest })
            });
            return item.ok_or_else(|| Error::argument(row.key, "a quote is not closed at the end of the value"));
        }
        let (text, rest) = self.split(text);
        // Paths and URLs would swallow these.
        let mut tails =
            text.match_indices(|c: char| c.is_whitespace() || c == ';').map(|(at, c)| &text[at + c.len()..]);
        if text.starts_with('=')
            || tails.any(|tail| {
                let is_comment = self.is_file && tail.starts_with(';');
                self.starts_with_key(tail) || is_comment
            })
        {
            let problem =
                "the value runs into other text; write a comma before an option, # before a comment, or quotes";
            return Err(Error::argument(row.key, problem));
        }
        Ok(Item { text, is_quoted: false, rest })
    }

    /// The text up to a comma or a comment, and what follows the comma.
    fn split<'t>(&self, text: &'t str) -> (&'t str, Option<&'t str>) {
        let starts_comment = |at: usize| self.is_file && text[..at].ends_with(char::is_whitespace);
        match text.match_indices([',', '#']).find(|(at, sign)| *sign == "," || starts_comment(*at)) {
            Some((at, sign)) => (text[..at].trim(), (sign == ",").then(|| &text[at + 1..])),
            None => (text.trim(), None),
        }
    }

    fn starts_with_key(&self, text: &str) -> bool {
        text.split_once(['=', ':']).is_some_and(|(key, _)| self.row(key.trim()).is_some())
    }

    fn row(&self, key: &str) -> Option<&'a Row> {
        let key = key.bytes().map(|byte| if byte == b'-' { b'_' } else { byte.to_ascii_lowercase() });
        self.rows.iter().find(|row| row.key.bytes().eq(key.clone()))
    }
}

/// What follows an opening quote, and the quote that closes it.
fn after_quote(text: &str) -> Option<(&str, char)> {
    QUOTES.iter().find_map(|(open, close)| Some((text.trim_start().strip_prefix(*open)?, *close)))
}

fn is_key_like(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || matches!(c, '.' | '_' | '-'))
}

fn is_list(row: &Row) -> bool {
    matches!(row.kind, Kind::Hosts | Kind::Relays | Kind::Sockets | Kind::Ids | Kind::Filters)
}

/// A value in the table's spelling. Addresses and URLs stay as they are.
fn normalized(row: &Row, text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    match (row.kind, row.limits, lower.as_str()) {
        (Kind::Relays | Kind::Proxy, _, "none") => "disabled".to_owned(),
        (_, Limits::Words(words), "none") if words.contains(&"off") => "off".to_owned(),
        // A port that cannot be 0, for any port, is optional.
        (Kind::Port, Limits::Count(1, _), "none") => DEFAULT.to_owned(),
        (Kind::Flag | Kind::Choice, ..) => lower,
        (.., word) if WORDS.contains(&word) => lower,
        _ => text.to_owned(),
    }
}

fn path(row: &Row, item: &Item<'_>) -> Result<String> {
    if !item.is_quoted && WORDS.iter().any(|word| word.eq_ignore_ascii_case(item.text)) {
        return Ok(DEFAULT.to_owned());
    }
    let expanded = expand_home(row.key, item.text.as_ref(), "".as_ref())?.into_os_string().into_string();
    expanded.map_err(|_| Error::argument(row.key, "~ is given, but the user's home directory is not UTF-8"))
}
