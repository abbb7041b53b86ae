package org.example.chat;

import android.app.job.JobInfo;
import android.app.job.JobParameters;
import android.app.job.JobScheduler;
import android.app.job.JobService;
import android.content.ComponentName;
import android.content.Context;
import android.util.Log;

/** Fetches new messages while the app is hidden or has no process, as often as Android allows. */
public final class RefreshJob extends JobService {
    private static final int ID = 1;

    static void schedule(Context context) {
        JobScheduler scheduler = context.getSystemService(JobScheduler.class);
        // Scheduling it again would stop a running job and restart its period.
        if (scheduler.getPendingJob(ID) != null) return;
        scheduler.schedule(new JobInfo.Builder(ID, new ComponentName(context, RefreshJob.class))
                .setPeriodic(JobInfo.getMinPeriodMillis())
                .setRequiredNetworkType(JobInfo.NETWORK_TYPE_ANY)
                .setPersisted(true)
                .build());
    }

    @Override
    public boolean onStartJob(JobParameters job) {
        SharedChat.get(this).thenCompose(Chat::refresh).whenComplete((isDone, error) -> {
            if (error != null) Log.w("chat", "the refresh failed", error);
            // An incomplete refresh usually means that nobody is online, so it waits for the next period.
            jobFinished(job, false);
        });
        return true;
    }

    /** The refresh ends at its own timeout, and the next period continues it. */
    @Override
    public boolean onStopJob(JobParameters job) {
        return false;
    }
}
