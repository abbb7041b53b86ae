import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.fail;

import dtt.AccessRole;
import dtt.DttException;
import dtt.DttFailure;
import dtt.ErrorKind;
import dtt.FuturesKt;
import dtt.Node;
import dtt.NodeConfig;
import dtt.ProtocolVersion;
import dtt.Request;
import dtt.SecretKey;
import dtt.Ticket;
import dtt.Topic;
import dtt.TopicConfig;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import kotlinx.coroutines.Job;
import kotlinx.coroutines.JobKt;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** A closed topic and a removed member cause no uncaught exception, for which Android would end the app. */
@Timeout(400)
class EndedTopicTest {
    @TempDir
    Path folder;

    private final BlockingQueue<Throwable> uncaught = new LinkedBlockingQueue<>();
    private final Thread.UncaughtExceptionHandler earlierHandler = Thread.getDefaultUncaughtExceptionHandler();
    private final Set<Job> earlierJobs = runningJobs();

    /** Declares what the library's calls declare. */
    private interface Call {
        void run() throws DttException;
    }

    private static Set<Job> runningJobs() {
        Set<Job> jobs = new HashSet<>();
        JobKt.getJob(FuturesKt.getJavaScope().getCoroutineContext()).getChildren().iterator().forEachRemaining(jobs::add);
        return jobs;
    }

    @BeforeEach
    void recordUncaughtExceptions() {
        Thread.setDefaultUncaughtExceptionHandler((thread, thrown) -> uncaught.add(thrown));
    }

    @AfterEach
    @Timeout(120)
    void listenersEndWithoutAnUncaughtException() throws InterruptedException {
        while (!earlierJobs.containsAll(runningJobs())) Thread.sleep(20);
        Thread.setDefaultUncaughtExceptionHandler(earlierHandler);
        assertEquals(List.of(), List.copyOf(uncaught));
    }

    private Node node(String name) throws DttException {
        NodeConfig config = Pair.TESTNET.nodeConfig().toBuilder().secretKey(SecretKey.generate()).build();
        return Node.spawn(config.withOptions("log.path=" + folder.resolve(name))).join();
    }

    private static List<Call> registrations(Topic topic) {
        return List.of(
                () -> topic.onMemberChange(change -> { }),
                () -> topic.watch("#", value -> { }),
                () -> topic.onEvent(event -> { }),
                () -> topic.onRequest(Request::getContent),
                () -> topic.onCancelableRequest(Request::getContent));
    }

    private static void registerAfterTheEnd(Topic topic) {
        topic.onMemberChange(change -> { });
        for (Call register : registrations(topic)) {
            try {
                register.run();
            } catch (DttFailure failure) {
                if (!"removed".equals(failure.getRefusal())) assertEquals(ErrorKind.CLOSED, ((DttException) failure).getKind());
            }
        }
    }

    @Test
    void listenersOfAClosedTopicEnd() throws Exception {
        Node node = node("log");
        Topic topic = node.join(Ticket.create()).join();
        for (Call register : registrations(topic)) register.run();
        topic.close();
        registerAfterTheEnd(topic);
        node.closeAndWait().join();
        registerAfterTheEnd(topic);
        topic.onMemberChange(change -> fail("a closed topic has no members"));
    }

    @Test
    void listenersOfARemovedMemberEndAndItsCallsThrowADttFailure() throws Exception {
        Node owner = node("owner");
        Node guest = node("guest");
        Topic hers = owner.join(Ticket.managed(owner.getId())).join();
        Topic his = guest.join(hers.invite(AccessRole.WRITER).join()).join();
        his.joined().join();
        for (Call register : registrations(his)) register.run();
        hers.remove(guest.getId()).join();
        while (his.getState() != null) Thread.sleep(20);
        registerAfterTheEnd(his);

        for (Call call : List.<Call>of(his::access, () -> his.get("key"), his::localValues, () -> his.watch("#", value -> { }))) {
            try {
                call.run();
                fail("a removed member's call has succeeded");
            } catch (DttFailure failure) {
                assertEquals("removed", failure.getRefusal());
            }
        }
        // Until closing is complete, a new listener may still get the last members.
        his.closeAndWait().join();
        his.onMemberChange(change -> fail("a closed topic has no members"));
        guest.closeAndWait().join();
        owner.closeAndWait().join();
    }

    @Test
    void aListenersCallOnItsClosedTopicIsNotUncaught() throws Exception {
        Node node = node("log");
        Topic topic = node.join(Ticket.create()).join();
        topic.set("key", "value").join();
        CompletableFuture<Void> closed = new CompletableFuture<>();
        topic.watch("#", value -> {
            node.closeAndWait().join();
            closed.complete(null);
            topic.members().join();
        });
        closed.get();
    }

    @Test
    void aListenersOwnExceptionGoesToTheHandler() throws Exception {
        Node node = node("log");
        Topic topic = node.join(Ticket.create()).join();
        topic.set("key", "value").join();
        RuntimeException bug = new IllegalStateException("a bug of the app");
        topic.watch("#", value -> {
            throw bug;
        });
        assertSame(bug, uncaught.take());
        node.closeAndWait().join();
    }

    @Test
    void theCallerLearnsThatVersionOneHasNoPresence() {
        try (Node node = Node.spawn(Pair.TESTNET.nodeConfig()).join()) {
            Topic topic = node.join("old", "secret", TopicConfig.builder().protocol(ProtocolVersion.V1).build()).join();
            DttException error = assertThrows(DttException.class, () -> topic.onMemberChange(change -> { }));
            assertEquals(ErrorKind.INVALID_ARGUMENT, error.getKind());
        }
    }
}
