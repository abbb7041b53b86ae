package org.example.team

import android.app.Activity
import android.app.AlertDialog
import android.app.NotificationManager
import android.content.Intent
import android.os.Build
import android.os.Bundle
import android.view.View
import android.widget.ArrayAdapter
import android.widget.Button
import android.widget.EditText
import android.widget.LinearLayout
import android.widget.LinearLayout.LayoutParams
import android.widget.ListView
import android.widget.TextView
import android.widget.Toast
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.MainScope
import kotlinx.coroutines.cancel
import kotlinx.coroutines.launch
import kotlinx.coroutines.withContext

private const val OFFERED_LINK = "offeredLink"

/** The app's one screen. It shows [Team.state], and passes the user's actions on. */
class TeamActivity : Activity() {
    private val app get() = application as TeamApp
    private val team get() = app.team
    private val screen = MainScope()

    /** The link about which a dialog asks. It has to survive a rotation. */
    private var offeredLink: String? = null

    override fun onCreate(saved: Bundle?) {
        super.onCreate(saved)
        RefreshJob.schedule(this)
        setContentView(content())
        offerLink(if (saved == null) intent.dataString else saved.getString(OFFERED_LINK))
        if (saved != null) return
        if (Build.VERSION.SDK_INT >= 33) requestPermissions(arrayOf("android.permission.POST_NOTIFICATIONS"), 0)
    }

    override fun onNewIntent(intent: Intent) {
        super.onNewIntent(intent)
        offerLink(intent.dataString)
    }

    override fun onSaveInstanceState(saved: Bundle) {
        super.onSaveInstanceState(saved)
        saved.putString(OFFERED_LINK, offeredLink)
    }

    override fun onStart() {
        super.onStart()
        team.isVisible = true
        getSystemService(NotificationManager::class.java).cancelAll()
        act { team.open() }
    }

    override fun onStop() {
        team.isVisible = false
        act { team.markSeen() }
        super.onStop()
    }

    override fun onDestroy() {
        screen.cancel()
        super.onDestroy()
    }

    private fun content(): View {
        val heading = TextView(this)
        val status = TextView(this)
        val gaps = TextView(this)
        gaps.text = "Some messages could not be received"
        val lines = ArrayAdapter<String>(this, android.R.layout.simple_list_item_1)
        val list = ListView(this)
        list.adapter = lines
        list.transcriptMode = ListView.TRANSCRIPT_MODE_NORMAL
        val start = row(
            button("Create a team") { ask("Your name") { team.create(it) } },
            button("Join with a link") { ask("Link") { team.accept(it) } },
        )
        val invite = row(
            button("Invite") { ask("The new member's name") { share(team.invite(it)) } },
            button("Open invitations") { act { showInvitations() } },
        )
        val tools = row(
            button("Title") { ask("The team's title") { team.setTitle(it) } },
            button("Members", ::showMembers),
            button("Leave", ::offerToLeave),
        )
        val retry = button("Try again") { act { team.open() } }
        val older = button("Earlier messages") { act { team.loadOlder() } }
        val startOver = button("Start over") { confirm("Delete this team and its messages from this phone?") { team.startOver() } }
        val composer = composer()

        screen.launch {
            team.state.collect { state ->
                val isMember = state.phase == Phase.MEMBER
                heading.text = state.title ?: "Team"
                status.text = state.status
                gaps.showIf(state.hasGaps)
                retry.showIf(state.phase == Phase.FAILED)
                start.showIf(state.phase == Phase.NO_TEAM)
                startOver.showIf(state.phase in setOf(Phase.JOINING, Phase.REMOVED, Phase.FAILED))
                tools.showIf(isMember)
                composer.showIf(isMember)
                invite.showIf(isMember && state.isAdmin)
                older.showIf(isMember && state.hasOlder)
                lines.clear()
                lines.addAll(state.lines.map { "${state.nameOf(it.author)}: ${it.text}" + if (state.isUnconfirmed(it)) " (not delivered yet)" else "" })
            }
        }

        val column = LinearLayout(this)
        column.orientation = LinearLayout.VERTICAL
        column.fitsSystemWindows = true
        for (view in listOf(heading, status, start, retry, startOver, tools, invite, gaps, older)) column.addView(view)
        column.addView(list, LayoutParams(LayoutParams.MATCH_PARENT, 0, 1f))
        column.addView(composer)
        return column
    }

    private fun composer(): View {
        val draft = EditText(this)
        // With an id, Android keeps the text when the phone is rotated.
        draft.id = android.R.id.input
        draft.hint = "Message"
        val send = button("Send") {
            val text = draft.text.toString()
            draft.text.clear()
            if (text.isNotBlank()) act(onFailure = { draft.setText(text) }) { team.send(text) }
        }
        val composer = LinearLayout(this)
        composer.addView(draft, LayoutParams(0, LayoutParams.WRAP_CONTENT, 1f))
        composer.addView(send)
        return composer
    }

    /** Any web page can open a link, so the user has to agree. */
    private fun offerLink(link: String?) {
        offeredLink = link ?: return
        val dialog = confirm("Join the team of this invitation?") { team.accept(link) }
        dialog.setOnDismissListener { offeredLink = null }
    }

    private fun offerToLeave() {
        val warning = if (team.state.value.isOwner) " You own it, so nobody can join or be removed afterward." else ""
        val offerOffline: () -> Unit = {
            if (!isDestroyed) confirm("The owner could not be told. Leave anyway?") { team.leave(tellsOwner = false) }
        }
        confirm("Leave the team, and delete its messages from this phone?$warning", offerOffline) { team.leave() }
    }

    private suspend fun showInvitations() {
        val open = team.invitations()
        screen.launch {
            AlertDialog.Builder(this@TeamActivity)
                .setTitle(if (open.isEmpty()) "No open invitations" else "Open invitations")
                .setItems(open.map { it.name ?: it.handle }.toTypedArray()) { _, index ->
                    confirm("Withdraw this invitation?") { team.cancel(open[index]) }
                }
                .show()
        }
    }

    private fun showMembers() {
        val members = team.state.value.members
        AlertDialog.Builder(this)
            .setTitle("Members")
            .setItems(members.map { it.name }.toTypedArray()) { _, index ->
                val member = members[index]
                if (member.isRemovable) confirm("Remove ${member.name} for good?") { team.remove(member.id) }
            }
            .show()
    }

    private suspend fun share(link: String) = withContext(Dispatchers.Main) {
        Toast.makeText(app, "Come back afterward: your guest can join only while this app is open", Toast.LENGTH_LONG).show()
        startActivity(Intent.createChooser(Intent(Intent.ACTION_SEND).setType("text/plain").putExtra(Intent.EXTRA_TEXT, link), null))
    }

    private fun ask(question: String, action: suspend (String) -> Unit) {
        val field = EditText(this)
        field.id = android.R.id.edit
        field.setSingleLine()
        AlertDialog.Builder(this)
            .setTitle(question)
            .setView(field)
            .setNegativeButton(android.R.string.cancel, null)
            .setPositiveButton(android.R.string.ok) { _, _ ->
                val answer = field.text.toString().trim()
                if (answer.isNotEmpty()) act { action(answer) }
            }
            .show()
    }

    private fun confirm(question: String, onFailure: () -> Unit = {}, action: suspend () -> Unit): AlertDialog =
        AlertDialog.Builder(this)
            .setMessage(question)
            .setNegativeButton(android.R.string.cancel, null)
            .setPositiveButton(android.R.string.ok) { _, _ -> act(onFailure, action) }
            .show()

    /** Runs an action off the main thread, and shows its error. */
    private fun act(onFailure: () -> Unit = {}, action: suspend () -> Unit) {
        app.scope.launch {
            try {
                action()
            } catch (failure: Exception) {
                withContext(Dispatchers.Main) {
                    Toast.makeText(app, failure.message ?: failure.toString(), Toast.LENGTH_LONG).show()
                    onFailure()
                }
            }
        }
    }

    private fun button(label: String, onClick: () -> Unit): Button {
        val button = Button(this)
        button.text = label
        button.setOnClickListener { onClick() }
        return button
    }

    private fun row(vararg views: View): View {
        val row = LinearLayout(this)
        for (view in views) row.addView(view)
        return row
    }

    private fun View.showIf(isShown: Boolean) {
        visibility = if (isShown) View.VISIBLE else View.GONE
    }
}
