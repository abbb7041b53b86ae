package org.example.team

import android.app.AlertDialog
import android.app.Notification
import android.app.NotificationManager
import android.app.job.JobScheduler
import android.content.Intent
import android.net.Uri
import android.view.View
import android.view.ViewGroup
import android.widget.Button
import android.widget.EditText
import android.widget.ListView
import dtt.AndroidStart
import java.io.File
import kotlin.time.TimeSource
import kotlinx.coroutines.runBlocking
import org.junit.Assert.assertEquals
import org.junit.Assert.assertTrue
import org.junit.Test
import org.junit.runner.RunWith
import org.robolectric.Robolectric
import org.robolectric.RobolectricTestRunner
import org.robolectric.RuntimeEnvironment
import org.robolectric.annotation.Config
import org.robolectric.shadow.api.Shadow
import org.robolectric.shadows.ShadowAlertDialog
import org.robolectric.shadows.ShadowJobService
import org.robolectric.shadows.ShadowLooper

class TestApp : TeamApp() {
    override fun vault() = KeystoreVault(File(noBackupFilesDir, "identity")) { softwareKey }

    override fun config() = testConfig
}

/** The activity and the job of examples/android. It needs a process of its own, since the library keeps the first application. */
@RunWith(RobolectricTestRunner::class)
@Config(sdk = [35], manifest = Config.NONE, application = TestApp::class)
class TeamAppTest {
    @Test
    fun aLinkJoinsTheScreenTalksAndTheJobNotifies() {
        val app = RuntimeEnvironment.getApplication() as TeamApp
        Robolectric.setupContentProvider(AndroidStart::class.java)
        Pia.does("create 1")
        val link = Intent(Intent.ACTION_VIEW, Uri.parse(Pia.does("invite Ada")))
        val activity = Robolectric.buildActivity(TeamActivity::class.java, link).setup()
        val beforeRotation = ShadowAlertDialog.getLatestAlertDialog()
        activity.recreate()
        assertTrue("the dialog is shown again", ShadowAlertDialog.getLatestAlertDialog() !== beforeRotation)
        val screen = activity.get().window.decorView
        eventually("a link alone joins nothing") { app.team.state.value.phase == Phase.NO_TEAM }
        ShadowAlertDialog.getLatestAlertDialog().getButton(AlertDialog.BUTTON_POSITIVE).performClick()
        val lines = screen.all().filterIsInstance<ListView>().single().adapter
        eventually("the history is shown") { lines.count == 1 }
        assertEquals("Pia: old 1", lines.getItem(0))

        screen.all().filterIsInstance<EditText>().single().setText("hello")
        screen.all().filterIsInstance<Button>().single { it.text == "Send" }.performClick()
        assertEquals("Ada", Pia.does("await_message hello"))
        eventually("the own message is confirmed") { lines.count == 2 && lines.getItem(1) == "Ada: hello" }

        activity.pause().stop()
        eventually("the lines are marked as seen") { File(app.noBackupFilesDir, "team/seen").exists() }
        Pia.does("say meanwhile")
        val scheduled = app.getSystemService(JobScheduler::class.java).allPendingJobs.single()
        assertTrue(scheduled.isPeriodic && scheduled.isPersisted)
        assertEquals(RefreshJob::class.java.name, scheduled.service.className)
        val job = Robolectric.setupService(RefreshJob::class.java)
        assertTrue(job.onStartJob(null))
        eventually("the job finishes") { Shadow.extract<ShadowJobService>(job).isJobFinished }
        val notification = app.getSystemService(NotificationManager::class.java).activeNotifications.single().notification
        assertEquals("New message", notification.extras.getString(Notification.EXTRA_TITLE))
        assertEquals("Pia: meanwhile", notification.extras.getString(Notification.EXTRA_TEXT))

        activity.restart().resume()
        Pia.does("remove Ada")
        val startOver = screen.all().filterIsInstance<Button>().single { it.text == "Start over" }
        eventually("the removal is shown") { startOver.visibility == View.VISIBLE }
        runBlocking { app.team.close() }
    }

    private fun View.all(): List<View> {
        val group = this as? ViewGroup ?: return listOf(this)
        return listOf(this) + (0 until group.childCount).flatMap { group.getChildAt(it).all() }
    }

    private fun eventually(what: String, holds: () -> Boolean) {
        val deadline = TimeSource.Monotonic.markNow() + PATIENCE
        while (!holds()) {
            assertTrue(what, deadline.hasNotPassedNow())
            Thread.sleep(50)
            ShadowLooper.idleMainLooper()
        }
    }
}
