import logging
import sqlite3
import dtt
from dtt import blocking

SCHEMA = """
    CREATE TABLE IF NOT EXISTS messages (id TEXT PRIMARY KEY, content BLOB);
    CREATE TABLE IF NOT EXISTS progress (id INTEGER PRIMARY KEY, cursor INTEGER);
    INSERT OR IGNORE INTO progress VALUES (1, NULL);
"""

def load(node, ticket, db, log):
    db.executescript(SCHEMA)
    (cursor,) = db.execute("SELECT cursor FROM progress").fetchone()
    with node.join(ticket, log=log) as topic:
        for event in topic.events(after=cursor):
            match event:
                case dtt.Received(content, scope="swarm"):  # those of broadcast_neighbors are not stored
                    message_id = f"{event.author}/{event.session}/{event.number}"
                    with db:                                # one transaction
                        db.execute("INSERT OR IGNORE INTO messages VALUES (?, ?)", (message_id, content))
                        db.execute("UPDATE progress SET cursor = ?", (event.cursor,))
                case dtt.Missed() | dtt.Lagged():
                    logging.warning("messages may be missing: %r", event)
                case dtt.HistoryEnd():                      # delete this case to follow new messages
                    return

def main():
    ticket = dtt.Ticket.create("Readings")
    db = sqlite3.connect("readings.db")
    with blocking.Node() as sensor, sensor.join(ticket, log="sensor.log") as topic:
        for reading in (b"21.5", b"21.7"):
            topic.broadcast(reading)
            with blocking.Node() as loader:
                load(loader, ticket, db, "loader.log")
    print(db.execute("SELECT content FROM messages").fetchall())    # prints: [(b'21.5',), (b'21.7',)]
    db.close()

main()
