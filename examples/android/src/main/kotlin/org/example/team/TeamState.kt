package org.example.team

import dtt.AccessList
import dtt.AccessRole
import dtt.Event
import dtt.NodeId
import dtt.short
import dtt.text

enum class Phase {
    OPENING,
    NO_TEAM,

    /** This phone has an invitation, and waits for the team's owner. */
    JOINING,
    MEMBER,
    REMOVED,

    /** The stored team cannot be opened. */
    FAILED,
}

/** A message. Its cursor is its place in this phone's log. */
data class Line(val cursor: ULong, val author: NodeId, val text: String)

data class Teammate(val id: NodeId, val name: String, val isRemovable: Boolean)

/** What a notification says: the number of unread messages, and the last of them. */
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
    val awaitedOwner: NodeId? = null,
    /** Whether another member is connected. */
    val isConnected: Boolean = false,
    /** Another member has this phone's messages up to this cursor. */
    val confirmed: ULong = 0uL,
    /** Whether dtt has reported lost messages. */
    val hasGaps: Boolean = false,
    /** Why the team cannot be joined or opened, or the state is no longer updated. */
    val problem: String? = null,
    /** The most lines that are kept in memory. It grows with each page that the user asks for. */
    private val capacity: Int = 0,
) {
    val isOwner: Boolean get() = me != null && access?.owner == me

    val isAdmin: Boolean get() = access?.members.orEmpty().any { it.id == me && it.role == AccessRole.ADMIN }

    val members: List<Teammate>
        get() {
            val mayRemove = isAdmin
            return access?.members.orEmpty().map { Teammate(it.id, nameOf(it.id), mayRemove && it.id != me && it.id != access?.owner) }
        }

    fun nameOf(member: NodeId): String = access?.nameOf(member) ?: member.short

    fun isUnconfirmed(line: Line): Boolean = line.author == me && line.cursor > confirmed

    /** One line for the top of the screen. */
    val status: String
        get() = when (phase) {
            Phase.OPENING -> "Opening"
            Phase.NO_TEAM -> problem ?: "This phone is in no team"
            Phase.JOINING -> "Waiting for the team's owner (${awaitedOwner?.short}). Ask the owner to open the app."
            Phase.MEMBER -> problem ?: if (isConnected) "Connected" else "No other member is connected"
            Phase.REMOVED -> "You were removed from the team"
            Phase.FAILED -> "The team cannot be opened: $problem"
        }

    internal fun withOlder(page: List<Event>) = copy(
        lines = page.mapNotNull(::lineOf) + lines,
        hasOlder = page.size >= Team.PAGE,
        hasGaps = hasGaps || page.any(::isGap),
        capacity = capacity + Team.PAGE,
    )

    internal fun withNewer(event: Event): TeamState {
        val line = lineOf(event) ?: return copy(hasGaps = hasGaps || isGap(event))
        return copy(lines = (lines + line).takeLast(capacity), hasOlder = hasOlder || lines.size >= capacity)
    }
}

private fun isGap(event: Event): Boolean = event is Event.Missed || event is Event.Lagged

internal fun lineOf(event: Event): Line? {
    val message = (event as? Event.Received)?.message ?: return null
    return Line(message.cursor ?: return null, message.author ?: return null, message.text)
}

/** The owner signs the names, so a member cannot choose another member's name, as it could with a nick. */
internal fun AccessList.nameOf(member: NodeId): String = names[member] ?: member.short
