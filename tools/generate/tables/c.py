"""The places of statistics in the arrays of C. cbindgen copies them into the header."""

from model import Record, Tables
from text import comment

HEAD = "//! The places of statistics in arrays. Made from the table of statistics by `make options`: do not edit.\n"
TOPIC_DOC = (
    "The places of a topic's statistics, for dtt_topic_stats. Times are milliseconds from joining, DTT_NEVER if it has "
    "not happened."
)
NODE_DOC = (
    "The places of a node's statistics, for dtt_node_stats and dtt_topic_dht_health. The latter has those of the DHT "
    "alone. Times are milliseconds, DTT_NEVER if it has not happened."
)


def files(tables: Tables) -> dict[str, str]:
    topic = places(tables, tables.records["TopicStats"], "topic", TOPIC_DOC, "dtt_topic_stats")
    node = places(tables, tables.records["NodeStats"], "node", NODE_DOC, "dtt_node_stats and dtt_topic_dht_health")
    return {"dtt-ffi/src/c/stat_places.rs": HEAD + topic + node}


def places(tables: Tables, record: Record, owner: str, doc: str, functions: str) -> str:
    numbers = sorted(tables.flattened(record), key=lambda number: number[2].place or 0)
    text = "\n" + comment("///", f"{doc} Places never change; new ones come at the end.")
    text += f"#[derive(Debug, Clone, Copy)]\n#[repr(i32)]\npub enum dtt_{owner}_stat_t {{\n"
    for place, (name, path, statistic) in enumerate(numbers):
        if statistic.place != place:
            raise ValueError(f"{path} has the place {statistic.place}, but the next free one is {place}")
        # Both enumerations share one namespace.
        prefix = "node_" if owner == "node" and "." not in path else ""
        unit = "_ms" if statistic.kind == "time" else ""
        text += comment("    ///", statistic.doc.replace("`", ""))
        text += f"    DTT_STAT_{prefix}{name}{unit} = {place},\n".upper()
    text += f"}}\n\n/// How many places this header knows for {functions}.\n"
    return text + f"pub const DTT_{owner.upper()}_STATS: usize = {len(numbers)};\n"
