package dtt_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"dtt"
)

func TestBadArgumentsAreNamed(t *testing.T) {
	t.Parallel()
	node := newNode(t)
	topic := join(t, node)
	ctx := limit(t)
	with := func(options ...dtt.NodeOption) error {
		_, err := dtt.NewNode(ctx, options...)
		return err
	}
	joins := func(options ...dtt.JoinOption) error {
		_, err := node.Join(ctx, "another", "secret", options...)
		return err
	}
	second := func(_ any, err error) error { return err }
	for _, is := range []struct {
		err    error
		status dtt.Status
		text   string
	}{
		{with(dtt.WithEventCapacity(0)), dtt.ErrInvalidArgument, "event_capacity: 0 is given, 1 to 4294967295 are possible"},
		{with(dtt.WithDHTGetTimeout(-time.Second)), dtt.ErrInvalidArgument, "dht.get_timeout"},
		{with(dtt.WithDHTBootstrap("no port")), dtt.ErrInvalidArgument, "dht.bootstrap"},
		{with(dtt.WithLogPath("a\x00b")), dtt.ErrBadUTF8, "value: it is not UTF-8 text from byte 1 on"},
		{with(dtt.WithOptions("event_capacty=1")), dtt.ErrInvalidArgument, "event_capacity"},
		{with(dtt.WithTestnet("router")), dtt.ErrInvalidArgument, "bootstrap"},
		{joins(dtt.WithOptions("lan=true")), dtt.ErrInvalidArgument, "lan"},
		{second(node.JoinTicket(ctx, "dttnonsense")), dtt.ErrInvalidArgument, "ticket"},
		{second(dtt.TicketName("")), dtt.ErrInvalidArgument, "ticket"},
		{second(dtt.NewTicket("\n")), dtt.ErrInvalidArgument, "name"},
		{second(dtt.ParseNodeID("00")), dtt.ErrBadLength, "id: 1 bytes are given, 32 bytes are needed"},
		{second(dtt.ParseNodeID("x")), dtt.ErrInvalidArgument, "id: "},
		{topic.Broadcast(ctx, make([]byte, topic.MaxMessageSize()+1)), dtt.ErrTooLarge, "message: 1048577 bytes, the limit is 1048576"},
		{topic.SetNick(strings.Repeat("x", 65)), dtt.ErrInvalidArgument, "nick: 65 bytes, at most 64 are allowed"},
		{second(topic.Request(ctx, node.ID(), nil)), dtt.ErrInvalidArgument, "member: it is this node itself"},
		{topic.OnRequest(nil), dtt.ErrNull, "handler: it is nil"},
		{second(topic.SubscribeAfter(0)), dtt.ErrInvalidArgument, "log"},
		{topic.JoinPeer(ctx, node.ID(), "nowhere"), dtt.ErrInvalidArgument, "nowhere"},
	} {
		if !errors.Is(is.err, is.status) || !strings.Contains(fmt.Sprint(is.err), is.text) {
			t.Errorf("%v, not %v with %q", is.err, is.status, is.text)
		}
	}
}

func TestOptionsOfEveryKind(t *testing.T) {
	t.Parallel()
	loopback := netip.MustParseAddrPort("127.0.0.1:0")
	node := newNode(t, dtt.WithRelays("disabled"), dtt.WithBindAddresses(loopback), dtt.WithStateDir(t.TempDir()),
		dtt.WithAddressLookups(dtt.AddressLookupsDisabled), dtt.WithPortMapping(false), dtt.WithMaxMessageSize(8192),
		dtt.WithCloseTimeout(1500*time.Millisecond), dtt.WithDHTBindAddress(loopback.Addr()), dtt.WithDHTPort(0),
		dtt.WithDHTBootstrap(strings.Split(testnet.Bootstrap(), ",")...))
	topic := join(t, node, dtt.WithDeliveryMaxPayload(5000), dtt.WithPublisherEnabled(false), dtt.WithDeliveryHistoryAge(time.Hour))
	if size := topic.MaxMessageSize(); size != 8031 && size != 5000 {
		t.Error(size)
	}
	ok(t, node.Pause())
	if !node.IsPaused() {
		t.Error("it is not paused")
	}
	ok(t, node.Resume())
	ok(t, node.NetworkChanged())
	stats, err := node.Stats(limit(t))
	if ok(t, err); node.IsPaused() || stats.Topics != 1 {
		t.Errorf("%+v", stats)
	}
	health, err := topic.DHTHealth(limit(t))
	if ok(t, err); health.LastSuccess < dtt.Never {
		t.Errorf("%+v", health)
	}
}

func TestIDsAndKeysAsText(t *testing.T) {
	topic, now := dtt.TopicIDOf("a"), time.Now()
	if slot := topic.Slot(now); slot == topic.Slot(now.Add(time.Minute)) || slot.Target == (dtt.Slot{}).Target {
		t.Errorf("%+v", slot)
	}
	key, err := dtt.NewSecretKey()
	ok(t, err)
	id := key.ID()
	text, err := json.Marshal(map[dtt.NodeID]dtt.NodeID{id: id})
	ok(t, err)
	var back map[dtt.NodeID]dtt.NodeID
	ok(t, json.Unmarshal(text, &back))
	if back[id] != id || !strings.HasPrefix(id.String(), id.Short()) {
		t.Error(string(text))
	}
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		if shown := fmt.Sprintf(format, key); shown != "a secret key" {
			t.Error(format, "shows the key")
		}
		const relay = "https://a.example/?token=sesame"
		options := []dtt.NodeOption{dtt.WithRelays(relay), dtt.WithOptions("relays=" + relay)}
		if shown := fmt.Sprintf(format, options); strings.Contains(shown, "sesame") {
			t.Error(format, "shows the token")
		}
	}
}

type lines struct {
	sync.Mutex
	bytes.Buffer
}

func (l *lines) Write(line []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	return l.Buffer.Write(line)
}

func TestTheLogGoesToSlog(t *testing.T) {
	var log lines
	ok(t, dtt.SetLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
	topic := join(t, newNode(t))
	for range topic.Events(context.Background()) {
		break
	}
	ok(t, topic.Close())
	ok(t, dtt.SetLogger(nil))
	log.Lock()
	defer log.Unlock()
	if text := log.String(); !strings.Contains(text, "level=INFO") || !strings.Contains(text, "target=dtt::") || strings.Contains(text, "secret") {
		t.Error(text)
	}
}
