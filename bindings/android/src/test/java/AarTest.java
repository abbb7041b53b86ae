import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertTrue;

import android.Manifest;
import android.app.Activity;
import android.app.Application;
import android.net.ConnectivityManager;
import android.net.LinkProperties;
import android.net.wifi.WifiManager;
import com.sun.jna.NativeLibrary;
import dtt.AndroidLifecycle;
import dtt.AndroidStart;
import dtt.Node;
import dtt.Testnet;
import dtt.Topic;
import java.lang.ref.WeakReference;
import java.time.Duration;
import java.util.Set;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.TemporaryFolder;
import org.junit.runner.RunWith;
import org.robolectric.Robolectric;
import org.robolectric.RobolectricTestRunner;
import org.robolectric.RuntimeEnvironment;
import org.robolectric.android.controller.ActivityController;
import org.robolectric.annotation.Config;
import org.robolectric.shadow.api.Shadow;
import org.robolectric.shadows.ShadowApplication;
import org.robolectric.shadows.ShadowConnectivityManager;
import org.robolectric.shadows.ShadowWifiManager;

/** The AAR's classes on Robolectric's Android 15. */
@RunWith(RobolectricTestRunner.class)
@Config(sdk = 35, manifest = Config.NONE)
public class AarTest {
    @Rule
    public final TemporaryFolder folder = new TemporaryFolder();

    /** One test, since the library keeps the first application for the whole process. */
    @Test
    public void nodesFollowTheNetworkAndTheActivities() throws Exception {
        Application app = RuntimeEnvironment.getApplication();
        Robolectric.setupContentProvider(AndroidStart.class);
        ShadowConnectivityManager connectivity = Shadow.extract(app.getSystemService(ConnectivityManager.class));
        Set<ConnectivityManager.NetworkCallback> callbacks = connectivity.getNetworkCallbacks();
        assertTrue("nothing is watched before the first node", callbacks.isEmpty());
        ActivityController<Activity> first = Robolectric.buildActivity(Activity.class).setup();
        try (Testnet testnet = Testnet.start().join();
                Node node = Node.spawn(testnet.nodeConfig().withOptions("delivery.confirm_on_close=false")).join();
                Node other = Node.spawn(testnet.nodeConfig()).join()) {
            assertEquals(1, observed("contexts"));
            assertEquals(1, callbacks.size());
            ConnectivityManager.NetworkCallback callback = callbacks.iterator().next();
            callback.onLinkPropertiesChanged(null, new LinkProperties());
            assertEquals(2, observed("changes"));
            other.closeAndWait().join();
            callback.onLost(null);
            assertEquals(3, observed("changes"));

            WeakReference<Node> service = startService(testnet);
            for (int round = 0; service.get() != null && round < 600; round++) {
                System.gc();
                Thread.sleep(100);
            }
            assertNull(service.get());
            callback.onLost(null);
            assertEquals("a node that only its handler keeps is told too", 5, observed("changes"));

            Shadow.<ShadowApplication>extract(app).grantPermissions(Manifest.permission.CHANGE_WIFI_MULTICAST_STATE);
            AndroidLifecycle.followWithMulticast(node);
            becomes(node, true);
            ActivityController<Activity> second = Robolectric.buildActivity(Activity.class).setup();
            first.pause().stop();
            becomes(node, true);
            second.pause().stop();
            becomes(node, false);
            second.restart().resume();
            becomes(node, true);
            hidingLeavesTheReportOfALoss(testnet, node, second);

            try (Node late = AndroidLifecycle.follow(Node.spawn(testnet.nodeConfig()).join())) {
                becomes(late, false);
                assertTrue("a worker syncs while the app is hidden", late.sync(Duration.ofMinutes(2)).join());
                assertTrue(late.isSuspended());
            }
        }
    }

    private static WeakReference<Node> startService(Testnet testnet) throws Exception {
        Node node = Node.spawn(testnet.nodeConfig()).join();
        node.join("service", "secret").join().onRequest(request -> request.getContent());
        return new WeakReference<>(node);
    }

    private void hidingLeavesTheReportOfALoss(Testnet testnet, Node node, ActivityController<Activity> activity) throws Exception {
        Duration patience = Duration.ofMinutes(2);
        String options = "delivery.max_payload=4KiB,log.path=" + folder.getRoot() + "/log";
        Node keeper = Node.spawn(testnet.nodeConfig().withOptions(options)).join();
        keeper.join("loss", "secret").join();
        Topic topic = node.join("loss", "secret").join();
        assertTrue(node.sync(patience).join());
        topic.broadcast(new byte[6000]).join();

        activity.pause().stop();
        becomes(node, false);
        assertEquals("messages_lost", node.syncReport(patience).join().getOutcome());
        keeper.closeAndWait().join();
    }

    private static int observed(String what) {
        return NativeLibrary.getInstance("dtt").getFunction("observed_" + what).invokeInt(new Object[0]);
    }

    private static void becomes(Node node, boolean active) throws InterruptedException {
        ShadowWifiManager wifi = Shadow.extract(RuntimeEnvironment.getApplication().getSystemService(WifiManager.class));
        assertEquals(active ? 1 : 0, wifi.getActiveLockCount());
        for (int waited = 0; node.isSuspended() == active && waited < 3000; waited++) Thread.sleep(10);
        assertFalse(active ? "it is suspended" : "it is not suspended", node.isSuspended() == active);
    }
}
