package org.example.chat;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertTrue;

import android.app.Application;
import android.app.job.JobInfo;
import android.app.job.JobScheduler;
import dtt.AndroidStart;
import dtt.Testnet;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.TemporaryFolder;
import org.junit.runner.RunWith;
import org.robolectric.Robolectric;
import org.robolectric.RobolectricTestRunner;
import org.robolectric.RuntimeEnvironment;
import org.robolectric.annotation.Config;
import org.robolectric.shadow.api.Shadow;
import org.robolectric.shadows.ShadowJobService;

/** The example's background work. It needs a process of its own, since the library keeps the first application. */
@RunWith(RobolectricTestRunner.class)
@Config(sdk = 35, manifest = Config.NONE)
public class RefreshJobTest {
    @Rule public final TemporaryFolder folders = new TemporaryFolder();

    @Test
    public void theJobFetchesWithoutAnActivityAndTheActivitySchedulesIt() throws Exception {
        Application app = RuntimeEnvironment.getApplication();
        Robolectric.setupContentProvider(AndroidStart.class);
        try (Testnet testnet = Testnet.start().join()) {
            SharedChat.config = testnet.nodeConfig();
            try (Chat bob = new Chat(folders.newFolder(), testnet.nodeConfig(), SharedChat.TOPIC, SharedChat.SECRET)) {
                bob.send("meanwhile").join();
                RefreshJob job = Robolectric.setupService(RefreshJob.class);
                assertTrue(job.onStartJob(null));
                ShadowJobService observed = Shadow.extract(job);
                for (int waited = 0; !observed.getIsJobFinished() && waited < 1200; waited++) Thread.sleep(100);
                assertTrue(observed.getIsJobFinished());
            }

            // Bob has left, so the message can only come from the log.
            Robolectric.buildActivity(ChatActivity.class).setup();
            try (Chat chat = SharedChat.get(app).join()) {
                BlockingQueue<String> lines = new LinkedBlockingQueue<>();
                chat.read(lines::add);
                String line = String.valueOf(lines.poll(120, TimeUnit.SECONDS));
                assertTrue(line, line.endsWith(": meanwhile"));
            }
            List<JobInfo> jobs = app.getSystemService(JobScheduler.class).getAllPendingJobs();
            assertEquals(1, jobs.size());
            assertTrue(jobs.get(0).isPeriodic() && jobs.get(0).isPersisted());
            assertEquals(RefreshJob.class.getName(), jobs.get(0).getService().getClassName());
        }
    }
}
