//! docs/tables.json: the tables of options, statistics and errors, for what makes the code of a language in that language's folder.

use dtt_core::{
    DhtHealth, ErrorKind, FirstNeighbors, NodeStats, RefusedMessages, RefusedRecords, TopicStats,
    options::{Limits, Row, Scope},
    statistics::Statistics,
};
use serde_json::{Value, json};

use super::{Group, statistics};

pub(crate) fn text(groups: &[Group]) -> String {
    let structures: [&dyn Statistics; 6] = [
        &RefusedRecords::default(),
        &RefusedMessages::default(),
        &TopicStats::default(),
        &DhtHealth::default(),
        &FirstNeighbors::default(),
        &NodeStats::default(),
    ];
    let tables = json!({
        "about": "The tables of options, statistics and errors. Made by `make options`: do not edit. Times are milliseconds.",
        "options": groups.iter().map(group).collect::<Vec<_>>(),
        "statistics": structures.map(statistics::json),
        "errors": ErrorKind::ALL.map(|kind| json!({"code": kind.code(), "name": kind.name()})),
    });
    serde_json::to_string_pretty(&tables).unwrap() + "\n"
}

fn group(group: &Group) -> Value {
    json!({
        "name": group.name(),
        "field": group.field(),
        "doc": group.doc(),
        "of": match group.rows[0].scope { Scope::Node => "node", Scope::Topic => "topic" },
        "options": group.rows.iter().map(|row| option(row)).collect::<Vec<_>>(),
    })
}

fn option(row: &Row) -> Value {
    let (least, most) = match row.limits {
        Limits::Count(least, most) | Limits::Size(least, most) => (json!(least), json!(most)),
        Limits::Time(least, most) => (json!(least.as_secs_f64() * 1e3), json!(most.as_secs_f64() * 1e3)),
        _ => (Value::Null, Value::Null),
    };
    json!({
        "key": row.key,
        "name": row.name(),
        "kind": format!("{:?}", row.kind).to_lowercase(),
        "default": row.default,
        "limits": row.limits.to_string(),
        "least": least,
        "most": most,
        "choice": row.choice.map(|choice| json!({
            "name": choice.name,
            "doc": choice.doc,
            "words": choice.words.iter().map(|word| json!({"text": word.text, "name": word.name, "doc": word.doc})).collect::<Vec<_>>(),
        })),
        "since": row.since,
        "doc": row.doc,
    })
}
