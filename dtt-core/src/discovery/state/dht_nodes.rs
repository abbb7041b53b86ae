//! DHT nodes that answered recently, as text: a first line, one address in each line, and a last line.

use std::net::SocketAddrV4;

const FIRST: &str = "dtt DHT nodes, format 1\n";
const LAST: &str = "end\n";

pub(crate) fn write(nodes: &[SocketAddrV4]) -> String {
    let lines: String = nodes.iter().map(|node| format!("{node}\n")).collect();
    [FIRST, &lines, LAST].concat()
}

/// `None` if this is not what [`write`] makes.
pub(crate) fn read(text: &[u8]) -> Option<Vec<SocketAddrV4>> {
    let nodes = str::from_utf8(text).ok()?.strip_prefix(FIRST)?.strip_suffix(LAST)?;
    nodes.lines().map(|line| line.parse().ok()).collect()
}
