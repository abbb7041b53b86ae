package dtt;

import android.app.Activity;
import android.app.Application;
import android.content.Context;
import android.net.wifi.WifiManager;
import android.os.Bundle;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/**
 * Suspends nodes while none of the app's activities is visible, and resumes them when one is. Before a suspension, a node syncs for up
 * to 3 s. It works in the app's main process.
 */
public final class AndroidLifecycle {
    private static final Activities ACTIVITIES = new Activities();

    /** Android freezes a hidden app after 10 s, and the suspension has to be done by then. */
    private static final Duration SYNC = Duration.ofSeconds(3);

    private AndroidLifecycle() {}

    /**
     * Lets a node follow the app's visibility from now on, until it is closed.
     *
     * @return the node
     * @throws IllegalStateException outside the app's main process
     */
    public static Node follow(Node node) {
        return ACTIVITIES.add(node, false);
    }

    /**
     * Like {@link #follow}, and holds a multicast lock while the app is visible, which the option {@code lan} needs. The app must have
     * the permission {@code CHANGE_WIFI_MULTICAST_STATE}. After the node is closed, the lock ends when the app is next hidden.
     */
    public static Node followWithMulticast(Node node) {
        return ACTIVITIES.add(node, true);
    }

    /** Called before the first activity starts: a node comes later, and Android does not say which activities are visible. */
    static void start(Application application) {
        ACTIVITIES.start(application);
    }

    private static final class Activities implements Application.ActivityLifecycleCallbacks {
        /** With whether each needs multicast. */
        private final Map<Node, Boolean> nodes = new HashMap<>();
        private Application application;
        private WifiManager.MulticastLock lock;
        private int started;
        private boolean isVisible;
        /** How often the visibility has changed. */
        private int changes;

        synchronized void start(Application application) {
            this.application = application;
            application.registerActivityLifecycleCallbacks(this);
        }

        synchronized Node add(Node node, boolean multicast) {
            if (application == null) throw new IllegalStateException("dtt follows activities only in the app's main process");
            if (multicast && lock == null) {
                // Here the caller gets the exception. Later it would end the app.
                application.enforceCallingOrSelfPermission(android.Manifest.permission.CHANGE_WIFI_MULTICAST_STATE, "dtt");
                WifiManager wifi = (WifiManager) application.getSystemService(Context.WIFI_SERVICE);
                // A device may have no Wi-Fi.
                if (wifi != null) lock = wifi.createMulticastLock("dtt");
            }
            nodes.put(node, multicast);
            updateLock();
            if (isVisible) node.resume();
            else node.suspend();
            return node;
        }

        private void updateLock() {
            nodes.keySet().removeIf(Node::isClosed);
            boolean needsLock = isVisible && nodes.containsValue(true);
            if (lock != null && needsLock != lock.isHeld()) {
                if (needsLock) lock.acquire();
                else lock.release();
            }
        }

        private void setVisible(boolean visible) {
            if (visible == isVisible) return;
            isVisible = visible;
            int change = ++changes;
            updateLock();
            for (Node node : nodes.keySet()) {
                if (visible) node.resume();
                else UnattendedSync.run(node, SYNC).thenRun(() -> suspendUnlessChanged(node, change));
            }
        }

        private synchronized void suspendUnlessChanged(Node node, int change) {
            if (change == changes) node.suspend();
        }

        @Override
        public synchronized void onActivityStarted(Activity activity) {
            started++;
            setVisible(true);
        }

        @Override
        public synchronized void onActivityStopped(Activity activity) {
            // After a rotation, the next activity starts at once.
            if (--started == 0 && !activity.isChangingConfigurations()) setVisible(false);
        }

        @Override
        public void onActivityCreated(Activity activity, Bundle state) {}

        @Override
        public void onActivityResumed(Activity activity) {}

        @Override
        public void onActivityPaused(Activity activity) {}

        @Override
        public void onActivitySaveInstanceState(Activity activity, Bundle state) {}

        @Override
        public void onActivityDestroyed(Activity activity) {}
    }
}
