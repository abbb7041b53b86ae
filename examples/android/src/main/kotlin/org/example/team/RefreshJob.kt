package org.example.team

import android.app.Notification
import android.app.NotificationChannel
import android.app.NotificationManager
import android.app.PendingIntent
import android.app.job.JobInfo
import android.app.job.JobParameters
import android.app.job.JobScheduler
import android.app.job.JobService
import android.content.ComponentName
import android.content.Context
import android.content.Intent
import android.util.Log
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.Job
import kotlinx.coroutines.launch

/** Fetches new messages and notifies of them while the app is hidden or has no process, as often as Android allows. */
class RefreshJob : JobService() {
    private var running: Job? = null

    override fun onStartJob(job: JobParameters?): Boolean {
        val app = application as TeamApp
        running = app.scope.launch {
            try {
                app.team.refresh()?.let(::announce)
            } catch (stopped: CancellationException) {
                throw stopped
            } catch (failure: Exception) {
                Log.w("team", "the refresh failed", failure)
            }
            // An incomplete refresh usually means that nobody is online, so it waits for the next period.
            jobFinished(job, false)
        }
        return true
    }

    override fun onStopJob(job: JobParameters?): Boolean {
        running?.cancel()
        return false
    }

    private fun announce(news: News) {
        val manager = getSystemService(NotificationManager::class.java)
        manager.createNotificationChannel(NotificationChannel(CHANNEL, "Messages", NotificationManager.IMPORTANCE_DEFAULT))
        val open = PendingIntent.getActivity(this, 0, Intent(this, TeamActivity::class.java), PendingIntent.FLAG_IMMUTABLE)
        val notification = Notification.Builder(this, CHANNEL)
            .setSmallIcon(android.R.drawable.stat_notify_chat)
            .setContentTitle(if (news.count == 1) "New message" else "${news.count} new messages")
            .setContentText("${news.author}: ${news.text}")
            .setContentIntent(open)
            .setAutoCancel(true)
            .build()
        manager.notify(ID, notification)
    }

    companion object {
        private const val ID = 1
        private const val CHANNEL = "messages"

        fun schedule(context: Context) {
            val scheduler = context.getSystemService(JobScheduler::class.java)
            // Scheduling it again would stop a running job and restart its period.
            if (scheduler.getPendingJob(ID) != null) return
            val job = JobInfo.Builder(ID, ComponentName(context, RefreshJob::class.java))
                .setPeriodic(JobInfo.getMinPeriodMillis())
                .setRequiredNetworkType(JobInfo.NETWORK_TYPE_ANY)
                .setPersisted(true)
                .build()
            scheduler.schedule(job)
        }
    }
}
