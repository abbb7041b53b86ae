package org.example.team

import dtt.AccessList
import dtt.AccessRole
import dtt.NodeId
import dtt.short

enum class Phase { OPENING, NO_TEAM, MEMBER, REMOVED }

/** A message. Its cursor is its place in this phone's log. */
data class Line(val cursor: ULong, val author: NodeId, val text: String)

data class Teammate(val id: NodeId, val name: String, val isRemovable: Boolean)

/** What a notification says: the number of new messages, and the last of them. */
data class News(val count: Int, val author: String, val text: String)

/** All that the screen shows. */
data class TeamState(
    val phase: Phase = Phase.OPENING,
    val me: NodeId? = null,
    val access: AccessList? = null,
    /** The setting that all members share. */
    val title: String? = null,
    /** The last messages of the log, the oldest first. */
    val lines: List<Line> = emptyList(),
    val hasOlder: Boolean = false,
    /** Why the state is no longer updated. */
    val problem: String? = null,
    /** The most lines that are kept in memory. It grows with each page that the user asks for. */
    private val capacity: Int = 0,
) {
    val isAdmin: Boolean get() = access?.members.orEmpty().any { it.id == me && it.role == AccessRole.ADMIN }

    val members: List<Teammate>
        get() {
            val mayRemove = isAdmin
            return access?.members.orEmpty().map { Teammate(it.id, nameOf(it.id), mayRemove && it.id != me && it.id != access?.owner) }
        }

    fun nameOf(member: NodeId): String = access?.nameOf(member) ?: member.short

    internal fun withOlder(page: List<Line>, hasOlder: Boolean) =
        copy(lines = page + lines, hasOlder = hasOlder, capacity = capacity + Team.PAGE)

    internal fun withNewer(line: Line) = copy(lines = (lines + line).takeLast(capacity), hasOlder = hasOlder || lines.size >= capacity)
}

/** The owner signs the names, so a member cannot choose another member's name, as it could with a nick. */
internal fun AccessList.nameOf(member: NodeId): String = names[member] ?: member.short
