package dtt_test

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"dtt"
)

// Every call that waits, on a topic where nobody else is.
func waits(node *dtt.Node, topic *dtt.Topic, events *dtt.Subscription) map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"Joined": topic.Joined,
		"Next": func(ctx context.Context) error {
			for {
				if _, err := events.Next(ctx); err != nil {
					return err
				}
			}
		},
		"Events": func(ctx context.Context) (last error) {
			for _, err := range topic.Events(ctx) {
				last = err
			}
			return last
		},
	}
}

func TestTheContextEndsEveryWait(t *testing.T) {
	t.Parallel()
	node := newNode(t)
	topic := join(t, node)
	for name, wait := range waits(node, topic, subscribe(t, topic)) {
		ctx, cancel := context.WithCancel(limit(t))
		time.AfterFunc(20*time.Millisecond, cancel)
		if err := wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
		if err := wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("%s, again: %v", name, err)
		}
	}
	ctx, cancel := context.WithTimeout(limit(t), 20*time.Millisecond)
	defer cancel()
	err := topic.Joined(ctx)
	is(t, err, context.DeadlineExceeded)
	if is(t, err, dtt.ErrTimeout); !strings.Contains(err.Error(), "no record of another member") {
		t.Error(err)
	}
	_, err = dtt.NewNode(ctx)
	is(t, err, context.DeadlineExceeded)
	_, err = node.Join(ctx, "another", "secret")
	is(t, err, context.DeadlineExceeded)
	is(t, topic.Broadcast(ctx, nil), context.DeadlineExceeded)
	_, err = topic.Members(ctx)
	is(t, err, context.DeadlineExceeded)
}

func TestClosingEndsEveryWait(t *testing.T) {
	t.Parallel()
	for _, closes := range []string{"topic", "node"} {
		node := newNode(t)
		topic := join(t, node)
		ended := make(chan error)
		all := waits(node, topic, subscribe(t, topic))
		for _, wait := range all {
			go func() { ended <- wait(limit(t)) }()
		}
		time.AfterFunc(20*time.Millisecond, func() {
			if closes == "topic" {
				topic.Close()
			} else {
				node.Close()
			}
		})
		for range all {
			// A loop over events ends without an error.
			if err := <-ended; err != nil && !errors.Is(err, dtt.ErrClosed) {
				t.Error(closes, err)
			}
		}
		ok(t, topic.Close())
		ok(t, node.Close())
		ok(t, node.Close())
		is(t, topic.Broadcast(limit(t), nil), dtt.ErrClosed)
		if topic.State() != dtt.StateClosed {
			t.Error(topic.State())
		}
	}
	subscription := subscribe(t, join(t, newNode(t)))
	time.AfterFunc(20*time.Millisecond, func() { subscription.Close() })
	for _, err := range subscription.Events(limit(t)) {
		ok(t, err)
	}
}

func TestATopicThatTheProgramHasForgottenStaysOpen(t *testing.T) {
	t.Parallel()
	standing := newNode(t)
	join(t, standing)
	// What is forgotten now is found with it.
	found := make(chan struct{})
	runtime.AddCleanup(new([64]byte), func(found chan struct{}) { close(found) }, found)
	runtime.GC()
	<-found
	ok(t, join(t, newNode(t)).Joined(limit(t)))
}

// It runs alone, since it counts.
func TestWaitingNeedsNoThreadsAndCyclesLeaveNothing(t *testing.T) {
	cycle := func(closes bool) {
		node, err := dtt.NewNode(limit(t), dtt.WithTestnet(testnet.Bootstrap()))
		ok(t, err)
		topic := join(t, node)
		subscription, err := topic.Subscribe()
		ok(t, err)
		for range topic.Events(limit(t)) {
			break
		}
		if closes {
			ok(t, subscription.Close())
			ok(t, topic.Close())
			ok(t, node.Close())
		}
	}
	descriptors := func() int { return count(t, "/proc/self/fd") }
	threads := func() int { return count(t, "/proc/self/task") }
	cycle(true)
	cycle(true)
	goroutinesBefore, descriptorsBefore, threadsBefore := runtime.NumGoroutine(), descriptors(), threads()
	for i := range 20 {
		cycle(i%4 != 0)
	}
	settles(t, "goroutines", goroutinesBefore, runtime.NumGoroutine)
	settles(t, "descriptors", descriptorsBefore, descriptors)

	node := newNode(t)
	topic := join(t, node)
	ctx, cancel := context.WithCancel(limit(t))
	ended := make(chan error)
	for range 400 {
		go func() { ended <- topic.Joined(ctx) }()
	}
	for range 200 {
		go func() { _, err := subscribe(t, topic).Next(ctx); ended <- err }()
	}
	for range 200 {
		// The first event is the present state.
		ok(t, <-ended)
	}
	// On a busy machine, Go starts threads beside calls that are short.
	if now := threads(); now > threadsBefore+200 {
		t.Errorf("%d threads, and %d before", now, threadsBefore)
	}
	cancel()
	for range 400 {
		is(t, <-ended, context.Canceled)
	}
}

// It runs alone, since it counts.
func TestWaitingRequestsNeedNoDescriptors(t *testing.T) {
	const requests = 24
	nodes, topics := pair(t)
	began, answer, ended := make(chan struct{}), make(chan struct{}), make(chan error)
	ok(t, topics[1].OnRequest(func(context.Context, dtt.NodeID, []byte) ([]byte, error) {
		began <- struct{}{}
		<-answer
		return nil, nil
	}))
	before := count(t, "/proc/self/fd")
	for range requests {
		go func() { _, err := topics[0].Request(limit(t), nodes[1].ID(), nil); ended <- err }()
		<-began
	}
	if now := count(t, "/proc/self/fd"); now >= before+requests {
		t.Errorf("%d descriptors, and %d before", now, before)
	}
	close(answer)
	for range requests {
		ok(t, <-ended)
	}
}

func TestGosSignalsAreUntouched(t *testing.T) {
	signals := func() (lines []string) {
		text, err := os.ReadFile("/proc/self/status")
		ok(t, err)
		for line := range strings.Lines(string(text)) {
			if strings.HasPrefix(line, "SigIgn") || strings.HasPrefix(line, "SigCgt") {
				lines = append(lines, line)
			}
		}
		return lines
	}
	came := make(chan os.Signal, 1)
	signal.Notify(came, syscall.SIGUSR1)
	defer signal.Stop(came)
	before := strings.Join(signals(), "")
	join(t, newNode(t))
	if now := strings.Join(signals(), ""); now != before {
		t.Errorf("%s\n%s", before, now)
	}
	ok(t, syscall.Kill(os.Getpid(), syscall.SIGUSR1))
	<-came
}

func TestASuspendedNodeSyncsAndStaysSuspended(t *testing.T) {
	nodes, topics := pair(t)
	events := subscribe(t, topics[0])
	ok(t, topics[1].Broadcast(limit(t), []byte("before")))
	until(t, events, says("before"))
	ok(t, nodes[0].Suspend())
	ok(t, topics[1].Broadcast(limit(t), []byte("meanwhile")))
	short, cancel := context.WithTimeout(limit(t), 10*time.Millisecond)
	defer cancel()
	is(t, nodes[1].Sync(short), context.DeadlineExceeded)
	ok(t, nodes[0].Sync(limit(t)))
	if !nodes[0].IsSuspended() {
		t.Error("it is not suspended")
	}
	until(t, events, says("meanwhile"))
	if ok(t, nodes[0].Resume()); nodes[0].IsSuspended() {
		t.Error("it is suspended")
	}
}
