//! `options.rs`, `groups.rs` and `choices.rs` of dtt-ffi/src/mobile: what UniFFI turns into structures and enumerations of Swift and
//! Kotlin.

use dtt_core::options::{Choice, Kind, Row, Word};

use super::{Group, camel, full_doc, is_appended, node_and_topic, parts, wrapped};

const OPTIONS: &str = "\
//! The options of nodes and topics. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::{AddressHints, AddressLookups, ProtocolVersion},
    config::{Record, Relays, get, get_group, set, set_group},
    groups::{
        GROUPS,
    },
    key::RawSecretKey,
    millis::Millis,
};
";

const GROUPS: &str = "\
//! The groups of a topic's options. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::{
    call::Outcome,
    choices::SlowMembers,
    config::{Record, get, set},
    millis::Millis,
};
";

const CHOICES: &str = "\
//! The words that options take. Made from the table of options by `make options`: do not edit.

use dtt_core::options::Options;

use super::config::Value;
";

/// A field of a record that is no option.
struct Other {
    name: String,
    kind: String,
    doc: String,
}

/// `groups.rs`.
pub(crate) fn groups(groups: &[Group]) -> String {
    parts(groups).fold(GROUPS.to_owned(), |text, part| text + &record(part, &[], None))
}

/// `choices.rs`.
pub(crate) fn choices(groups: &[Group]) -> String {
    let choices = groups.iter().flat_map(|group| &group.rows).filter_map(|row| row.choice);
    choices.fold(CHOICES.to_owned(), |text, choice| text + &words(choice))
}

/// `options.rs`.
pub(crate) fn options(groups: &[Group]) -> String {
    let (node, topic) = node_and_topic(groups);
    let mut names: Vec<_> = parts(groups).map(Group::name).collect();
    names.sort_unstable();
    let mut text = OPTIONS.replace("GROUPS", &wrapped(&names.join(", "), 111).join("\n        "));
    let others: Vec<_> = parts(groups)
        .map(|part| Other { name: part.field().to_owned(), kind: part.name().to_owned(), doc: part.doc() })
        .collect();
    text += &record(topic, &others, None);
    let doc = "The options of topics that are joined without options of their own, the DHT's among them.";
    let topics = Other { name: "topics".to_owned(), kind: topic.name().to_owned(), doc: doc.to_owned() };
    let key = Other {
        name: "secret_key".to_owned(),
        kind: "RawSecretKey".to_owned(),
        doc: "The node's secret key, which makes its id. Default: a new one.".to_owned(),
    };
    text + &record(node, &[topics], Some(&key))
}

/// The enumeration of an option's words.
fn words(choice: Choice) -> String {
    let name = enumeration(choice);
    let mut text = format!("\n{}#[derive(Debug, Clone, Copy, PartialEq, Eq, uniffi::Enum)]\n", comment("", choice.doc));
    text += &format!("pub enum {name} {{\n");
    // Swift has a keyword `default`.
    let case = |word: &Word| if word.name == "Default" { "Public" } else { word.name };
    choice.words.iter().for_each(|word| text += &format!("{}    {},\n", comment("    ", word.doc), case(word)));
    text += &format!("}}\n\nimpl Value for {name} {{\n");
    text += "    fn set(&self, options: &mut Options, key: &str) -> dtt_core::Result<()> {\n        let word = match self {\n";
    for word in choice.words {
        text += &format!("            Self::{} => \"{}\",\n", case(word), word.text);
    }
    text += "        };\n        options.set(key, word)\n    }\n\n    fn of(text: &str) -> Option<Self> {\n        match text {\n";
    for word in choice.words {
        text += &format!("            \"{}\" => Some(Self::{}),\n", word.text, case(word));
    }
    text + "            _ => None,\n        }\n    }\n}\n"
}

/// Its name in Swift and Kotlin. `Protocol` is a keyword of Swift.
fn enumeration(choice: Choice) -> &'static str {
    if choice.name == "Protocol" { "ProtocolVersion" } else { choice.name }
}

fn record(group: &Group, groups: &[Other], first: Option<&Other>) -> String {
    let name = group.name();
    let mut text =
        format!("\n{}#[derive(Debug, Clone, Default, PartialEq, Eq, uniffi::Record)]\n", comment("", &group.doc()));
    text += &format!("pub struct {name} {{\n");
    if let Some(other) = first {
        text += &field(&other.doc, &other.name, &other.kind);
    }
    let option = |row: &&Row| field(&with_their_names(&full_doc(row)), row.name(), kind(row));
    text.extend(group.rows.iter().filter(|row| !is_appended(row)).map(option));
    for other in groups {
        text += &field(&other.doc, &other.name, &other.kind);
    }
    text.extend(group.rows.iter().filter(|row| is_appended(row)).map(option));
    text += &format!("}}\n\nimpl Record for {name} {{\n    fn set_all(&self, options: &mut Options) -> Outcome {{\n");
    for row in &group.rows {
        text += &format!("        set(options, \"{}\", &self.{})?;\n", row.key, row.name());
    }
    for other in groups {
        text += &format!("        set_group(options, &self.{})?;\n", other.name);
    }
    let fields = first.iter().map(|other| format!("{}: None", other.name));
    let fields = fields.chain(group.rows.iter().map(|row| format!("{}: get(options, \"{}\")", row.name(), row.key)));
    let fields: Vec<_> =
        fields.chain(groups.iter().map(|other| format!("{}: get_group(options)", other.name))).collect();
    // As rustfmt breaks lines.
    let line = format!("        Self {{ {} }}\n", fields.join(", "));
    let fields = if line.len() <= 121 {
        line
    } else {
        format!("        Self {{\n            {},\n        }}\n", fields.join(",\n            "))
    };
    text + "        Ok(())\n    }\n\n    fn of(options: &Options) -> Self {\n" + &fields + "    }\n}\n"
}

/// A documentation with the names of options as Swift and Kotlin have them.
pub(crate) fn with_their_names(doc: &str) -> String {
    let part = |(place, part): (usize, &str)| if place % 2 == 1 { camel(part) } else { part.to_owned() };
    doc.split('`').enumerate().map(part).collect::<Vec<_>>().join("`")
}

fn field(doc: &str, name: &str, kind: &str) -> String {
    format!("{}    #[uniffi(default = None)]\n    pub {name}: Option<{kind}>,\n", comment("    ", doc))
}

fn comment(indent: &str, doc: &str) -> String {
    wrapped(doc, 110).iter().map(|line| format!("{indent}/// {line}\n")).collect()
}

fn kind(row: &Row) -> &'static str {
    match row.kind {
        Kind::Flag => "bool",
        Kind::Count | Kind::Size => "u32",
        Kind::Time => "Millis",
        Kind::Port => "u16",
        Kind::Address | Kind::Path | Kind::Proxy => "String",
        Kind::Hosts | Kind::Sockets => "Vec<String>",
        Kind::Relays => "Relays",
        Kind::Choice => enumeration(row.choice.expect("it has words")),
        kind => panic!("{}: no type is known for {kind:?}", row.key),
    }
}
