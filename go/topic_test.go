package dtt_test

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dtt"
)

func TestTwoNodesMeetAndTalk(t *testing.T) {
	t.Parallel()
	nodes, topics := pair(t)
	for i, topic := range topics {
		mine, theirs := subscribe(t, topics[1-i]), nodes[i].ID()
		id, err := topic.Post(limit(t), []byte("hello"))
		ok(t, err)
		got := until(t, mine, says("hello"))
		if got.MessageID != id || id.Author != theirs || !got.IsSigned || got.SentAt.IsZero() {
			t.Errorf("%+v is not %+v", got, id)
		}
		ok(t, topic.BroadcastNeighbors(limit(t), nil))
		until(t, mine, says(""))
		neighbors, err := topic.Neighbors()
		ok(t, err)
		if !slices.Equal(neighbors, []dtt.NodeID{nodes[1-i].ID()}) || topic.State() != dtt.StateJoined {
			t.Error(neighbors, topic.State())
		}
		holders, err := topic.Holders(limit(t), id)
		ok(t, err)
		if len(holders) != 1 || holders[0].ID != nodes[1-i].ID() {
			t.Error(holders)
		}
	}
	stats, err := topics[0].Stats()
	ok(t, err)
	if stats.Neighbors != 1 || stats.Sent == 0 || stats.Received == 0 || stats.FirstNeighbor < 0 {
		t.Errorf("%+v", stats)
	}
	large := make([]byte, topics[0].MaxMessageSize())
	ok(t, topics[0].Broadcast(limit(t), large))
	until(t, subscribe(t, topics[1]), func(m dtt.Received) bool { return len(m.Content) == len(large) })
}

func TestJoiningByTicketAndByID(t *testing.T) {
	t.Parallel()
	one, two := newNode(t), newNode(t)
	topic := join(t, one)
	ticket, err := topic.Ticket(true)
	ok(t, err)
	other, err := two.JoinTicket(limit(t), ticket)
	ok(t, err)
	ok(t, other.Joined(limit(t)))
	same, err := dtt.TicketFromSecret(t.Name(), "secret")
	ok(t, err)
	again, err := one.JoinTicket(limit(t), same)
	ok(t, err)
	if again.ID() != topic.ID() || other.ID() != topic.ID() || topic.Protocol() != dtt.ProtocolV2 {
		t.Error("the tickets are of other topics")
	}
	if name, err := dtt.TicketName(same); name != t.Name() {
		t.Error(name, err)
	}
	v1, err := one.JoinID(limit(t), dtt.TopicIDOf(t.Name()), "secret")
	ok(t, err)
	by, err := two.Join(limit(t), t.Name(), "secret", dtt.WithProtocol(dtt.ProtocolV1))
	ok(t, err)
	addresses, err := one.Addresses()
	ok(t, err)
	ok(t, by.JoinPeer(limit(t), one.ID(), addresses))
	// Nobody would fetch a message that is sent too early.
	ok(t, v1.Joined(limit(t)))
	ok(t, by.Joined(limit(t)))
	heard := subscribe(t, v1)
	ok(t, by.Broadcast(limit(t), []byte("no author")))
	if got := until(t, heard, says("no author")); got.Author != (dtt.NodeID{}) || got.From != two.ID() {
		t.Errorf("%+v", got)
	}
}

func TestMembersSayWhoTheyAre(t *testing.T) {
	t.Parallel()
	nodes, topics := pair(t)
	ok(t, topics[1].SetNick("bob"))
	ok(t, topics[1].SetStatus([]byte("away")))
	events := subscribe(t, topics[0])
	members, err := topics[0].Members(limit(t))
	ok(t, err)
	is := func(m dtt.Member) bool {
		return m.ID == nodes[1].ID() && m.Nick == "bob" && string(m.Status) == "away" && !m.Since.IsZero()
	}
	if !slices.ContainsFunc(members, is) {
		until(t, events, func(e dtt.MemberChanged) bool { return is(e.Member) })
	}
	ok(t, nodes[1].Close())
	until(t, events, func(e dtt.MemberLeft) bool { return is(e.Member) })
}

func TestClosingEndsTheContextOfAPlainHandler(t *testing.T) {
	t.Parallel()
	nodes, topics := pair(t)
	began := make(chan context.Context)
	ok(t, topics[1].OnRequest(func(ctx context.Context, _ dtt.NodeID, _ []byte) ([]byte, error) {
		began <- ctx
		<-ctx.Done()
		return nil, ctx.Err()
	}))
	go topics[0].Request(limit(t), nodes[1].ID(), nil)
	ctx := <-began
	ok(t, topics[1].Close())
	<-ctx.Done()
}

func TestAPanicOfAHandlerRefusesTheRequest(t *testing.T) {
	t.Parallel()
	nodes, topics := pair(t)
	ok(t, topics[1].OnRequest(func(_ context.Context, _ dtt.NodeID, request []byte) ([]byte, error) {
		if len(request) == 0 {
			panic("a private detail")
		}
		return request, nil
	}))
	_, err := topics[0].Request(limit(t), nodes[1].ID(), nil)
	if is(t, err, dtt.ErrRefused); !strings.Contains(err.Error(), "the handler has failed") || strings.Contains(err.Error(), "private") {
		t.Error(err)
	}
	_, err = topics[0].Request(limit(t), nodes[1].ID(), []byte("still there"))
	ok(t, err)
}

func TestTheNextLoopGoesOnWhereTheLastOneStopped(t *testing.T) {
	t.Parallel()
	_, topics := pair(t)
	next := func() string {
		for event, err := range topics[1].Events(limit(t)) {
			ok(t, err)
			if message, is := event.(dtt.Received); is {
				return string(message.Content)
			}
		}
		return "the end"
	}
	for range topics[1].Events(limit(t)) {
		// A loop beside this one has a queue of its own.
		for event := range topics[1].Events(limit(t)) {
			if _, is := event.(dtt.StateChanged); !is {
				t.Errorf("%#v", event)
			}
			break
		}
		break
	}
	probe := subscribe(t, topics[1])
	texts := []string{"one", "two", "three"}
	for _, text := range texts {
		ok(t, topics[0].Broadcast(limit(t), []byte(text)))
	}
	until(t, probe, says("three"))
	for _, text := range texts {
		if got := next(); got != text {
			t.Fatalf("%q, not %q", got, text)
		}
	}
	ok(t, topics[1].Close())
	if got := next(); got != "the end" {
		t.Error(got)
	}
}

func TestALogGoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	key, err := dtt.NewSecretKey()
	ok(t, err)
	options := []dtt.NodeOption{dtt.WithSecretKey(key), dtt.WithLogPath(t.TempDir() + "/log")}
	say := newNode(t)
	topic := join(t, say)

	first := newNode(t, options...)
	if first.ID() != key.ID() {
		t.Error("the key is another one")
	}
	remembers := join(t, first)
	ok(t, remembers.Joined(limit(t)))
	events, err := remembers.SubscribeAfter(0)
	ok(t, err)
	ok(t, topic.Joined(limit(t)))
	ok(t, topic.Broadcast(limit(t), []byte("one")))
	cursor := until(t, events, says("one")).Cursor
	ok(t, first.Close())
	ok(t, topic.Broadcast(limit(t), []byte("two")))

	again := join(t, newNode(t, options...))
	events, err = again.SubscribeAfter(cursor)
	ok(t, err)
	got := until(t, events, func(dtt.Received) bool { return true })
	if string(got.Content) != "two" || got.Cursor <= cursor {
		t.Errorf("%+v", got)
	}
	before, err := again.CursorBefore(2)
	if ok(t, err); before >= cursor {
		t.Error(before, cursor)
	}
}

func TestATrimmedLogIsReadInBothDirectionsAndDeleted(t *testing.T) {
	t.Parallel()
	node := newNode(t, dtt.WithLogPath(t.TempDir()+"/log"), dtt.WithLogSize(20_000))
	topic := join(t, node)
	for range 39 {
		ok(t, topic.Broadcast(limit(t), make([]byte, 1000)))
	}
	last, err := topic.Post(limit(t), nil)
	ok(t, err)
	ok(t, topic.Flush(limit(t)))
	ok(t, topic.Close())

	topic = join(t, node)
	var missed dtt.Missed
	var forward, backward []uint64
	for event, err := range topic.StoredAfter(limit(t), 0) {
		ok(t, err)
		if message, is := event.(dtt.Received); is && !message.IsLate {
			forward = append(forward, message.Number)
		} else {
			missed = event.(dtt.Missed)
		}
	}
	if missed.Session != last.Session || len(forward) <= 4 || missed.First+missed.Count+uint64(len(forward)) != 40 {
		t.Fatalf("%+v, then %v", missed, forward)
	}
	for cursor, before := dtt.LastPage, uint64(0); cursor != before; {
		before = cursor
		page, err := topic.StoredBefore(limit(t), cursor, 4)
		ok(t, err)
		for _, event := range slices.Backward(page) {
			if message, is := event.(dtt.Received); is {
				backward, cursor = append(backward, message.Number), message.Cursor
			}
		}
	}
	if slices.Reverse(backward); !slices.Equal(backward, forward) {
		t.Error(backward, forward)
	}
	ok(t, topic.DeleteLog(limit(t)))
	is(t, topic.Flush(limit(t)), dtt.ErrClosed)
	page, err := join(t, node).StoredBefore(limit(t), dtt.LastPage, 4)
	if ok(t, err); len(page) != 0 {
		t.Error(page)
	}
}

func TestMembersShareASecretThatChanges(t *testing.T) {
	t.Parallel()
	var derived atomic.Bool
	seed := func(topic dtt.TopicID, minute uint64, secret [32]byte) [32]byte {
		derived.Store(true)
		seed := dtt.DefaultSeed(topic, minute, secret)
		seed[0]++
		return seed
	}
	schedules := func() dtt.JoinOption {
		schedule, err := dtt.NewSchedule()
		ok(t, err)
		begins, err := schedule.Change(time.Now().Add(-time.Hour), "another secret")
		if ok(t, err); begins.After(time.Now()) {
			t.Error(begins)
		}
		return dtt.WithSchedule(schedule)
	}
	rotation := dtt.NewRotation(seed)
	own := func() dtt.JoinOption { return dtt.WithRotation(rotation) }
	for name, option := range map[string]func() dtt.JoinOption{"schedule": schedules, "rotation": own} {
		one, err := newNode(t).Join(limit(t), name, "secret", option())
		ok(t, err)
		two, err := newNode(t).Join(limit(t), name, "secret", option())
		ok(t, err)
		ok(t, one.Joined(limit(t)))
		ok(t, two.Joined(limit(t)))
	}
	if !derived.Load() {
		t.Error("the rotation was not used")
	}
	node := newNode(t)
	first := join(t, node, own())
	if again := join(t, node, own()); again.ID() != first.ID() {
		t.Error("the same rotation gives another topic")
	}
	_, err := node.Join(limit(t), t.Name(), "secret")
	is(t, err, dtt.ErrInvalidArgument)
}

// peer is another process: it says something, and is killed.
func peer(bootstrap string) {
	ctx := context.Background()
	node, err := dtt.NewNode(ctx, dtt.WithTestnet(bootstrap))
	if err != nil {
		panic(err)
	}
	topic, err := node.Join(ctx, "killed", "secret")
	if err != nil {
		panic(err)
	}
	for range topic.Events(ctx) {
	}
}

func TestAKilledPeerIsNoticed(t *testing.T) {
	t.Parallel()
	topic, err := newNode(t).Join(limit(t), "killed", "secret")
	ok(t, err)
	events := subscribe(t, topic)
	_, err = topic.Members(limit(t))
	ok(t, err)
	other := exec.Command(os.Args[0])
	other.Env = append(os.Environ(), "DTT_TEST_PEER="+testnet.Bootstrap())
	other.Stderr = os.Stderr
	ok(t, other.Start())
	up := until(t, events, func(dtt.NeighborUp) bool { return true })
	ok(t, other.Process.Kill())
	other.Wait()
	until(t, events, func(event dtt.Event) bool {
		left, is := event.(dtt.MemberLeft)
		down, was := event.(dtt.NeighborDown)
		return is && left.Member.ID == up.Peer || was && down.Peer == up.Peer
	})
}
