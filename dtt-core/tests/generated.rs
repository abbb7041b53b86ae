//! docs/tables.json has the engine's tables of options, statistics and errors, from which tools/generate/tables makes the code of each
//! language. With `DTT_WRITE=1` the test writes that file: `make options`.

use std::{fs, path::Path};

use dtt_core::{
    DhtHealth, ErrorKind, FirstNeighbors, NodeStats, RefusedMessages, RefusedRecords, TopicStats,
    options::{Choice, Kind, Limits, Row, Scope, Word, parse_size, parse_time, rows},
    statistics::{self, Statistic, Statistics},
};
use serde_json::{Value, json};

#[test]
fn the_committed_tables_are_those_of_the_engine() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/tables.json");
    let made = serde_json::to_string_pretty(&tables()).unwrap() + "\n";
    if std::env::var_os("DTT_WRITE").is_some() {
        fs::write(&file, &made).unwrap();
    }
    let committed = fs::read_to_string(&file).unwrap();
    assert!(committed == made, "docs/tables.json is not what the tables say: run `make options` and commit it");
}

fn tables() -> Value {
    let records: [&dyn Statistics; 6] = [
        &RefusedRecords::default(),
        &RefusedMessages::default(),
        &TopicStats::default(),
        &DhtHealth::default(),
        &FirstNeighbors::default(),
        &NodeStats::default(),
    ];
    json!({
        "about": "The tables of options, statistics and errors. Made by `make options`: do not edit. Times are milliseconds.",
        "options": rows().chunk_by(|one, next| one.section == next.section).map(group).collect::<Vec<_>>(),
        "statistics": records.map(record),
        "errors": ErrorKind::ALL.map(|kind| json!({"code": kind.code(), "name": kind.name()})),
    })
}

fn group(rows: &[Row]) -> Value {
    let section = &rows[0].section;
    let first_paragraph = section.doc.lines().map(str::trim).take_while(|line| !line.is_empty());
    json!({
        "name": section.name,
        "field": section.prefix.trim_end_matches('.'),
        "doc": first_paragraph.collect::<Vec<_>>().join(" "),
        "of": match rows[0].scope { Scope::Node => "node", Scope::Topic => "topic" },
        "options": rows.iter().map(option).collect::<Vec<_>>(),
    })
}

fn option(row: &Row) -> Value {
    let (least, most) = match row.limits {
        Limits::Count(least, most) | Limits::Size(least, most) => (json!(least), json!(most)),
        Limits::Time(least, most) => (json!(least.as_secs_f64() * 1e3), json!(most.as_secs_f64() * 1e3)),
        _ => (Value::Null, Value::Null),
    };
    let default_number = match row.kind {
        Kind::Count | Kind::Size => json!(parse_size(row.default).unwrap()),
        Kind::Time => json!(parse_time(row.default).unwrap().as_secs_f64() * 1e3),
        _ => Value::Null,
    };
    json!({
        "key": row.key,
        "name": row.name(),
        "kind": format!("{:?}", row.kind).to_lowercase(),
        "kind_name": row.kind.name(),
        "default": row.default,
        "default_number": default_number,
        "limits": row.limits.to_string(),
        "least": least,
        "most": most,
        "choice": row.choice.map(choice),
        "since": row.since,
        "doc": row.doc,
    })
}

fn choice(choice: Choice) -> Value {
    let word = |word: &Word| json!({"text": word.text, "name": word.name, "doc": word.doc});
    json!({"name": choice.name, "doc": choice.doc, "words": choice.words.iter().map(word).collect::<Vec<_>>()})
}

fn record(of: &dyn Statistics) -> Value {
    let mut fields = Vec::new();
    of.each(&mut |Statistic { name, doc, place, value, .. }| {
        let (kind, part) = match value {
            statistics::Value::Count(_) => ("count", None),
            statistics::Value::Time(_) => ("time", None),
            statistics::Value::Part(part) => ("part", Some(part.name())),
            other => panic!("{name}: {other:?} is not known"),
        };
        fields.push(json!({"name": name, "kind": kind, "part": part, "place": place, "doc": doc.trim()}));
    });
    json!({"name": of.name(), "doc": of.doc().trim(), "fields": fields})
}
