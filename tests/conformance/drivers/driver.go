// The Go driver: see ../README.md.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dtt"
)

type verdict struct {
	content []byte
	err     error
}

var (
	testnet *dtt.Testnet
	// Nodes, topics, queues, and the channels of handlers, by their names.
	named sync.Map
	calls atomic.Uint64
	out   = log.New(os.Stdout, "", 0)
)

func get[T any](name string) T {
	value, _ := named.Load(name)
	return value.(T)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func number(word string) uint64 { return must(strconv.ParseUint(word, 10, 64)) }
func bytes(word string) []byte  { return must(hex.DecodeString(word)) }

func milliseconds(word string) time.Duration { return time.Duration(number(word)) * time.Millisecond }

// listed is the ids, each after a comma.
func listed(ids []dtt.NodeID) (text string) {
	for _, id := range ids {
		text += "," + id.String()
	}
	return text
}

func report(removal dtt.Removal, err error) (string, error) {
	return fmt.Sprintf("%d,%t%s", removal.Kept, removal.IsPending, listed(removal.Unanswered)), err
}

func handler(ctx context.Context, member dtt.NodeID, request []byte) ([]byte, error) {
	call, verdicts := strconv.FormatUint(calls.Add(1), 10), make(chan verdict, 1)
	named.Store(call, verdicts)
	out.Printf("0 asked %s %s %x", call, member, request)
	select {
	case verdict := <-verdicts:
		out.Println("0 resumed", call)
		return verdict.content, verdict.err
	case <-ctx.Done():
		out.Println("0 canceled", call)
		return nil, ctx.Err()
	}
}

func tell(id string, event dtt.Event) {
	switch event := event.(type) {
	case dtt.Received:
		out.Println(id, "item message", event.Author, event.Number, event.Cursor, hex.EncodeToString(event.Content), event.Session,
			event.SentAt.UnixMilli(), event.From, event.IsSigned, event.IsReplayed, event.IsLate, event.IsDirect, event.IsNeighborsOnly)
	case dtt.Lagged:
		out.Println(id, "item lagged", event.Missed)
	case dtt.Missed:
		out.Println(id, "item missed", event.Count, event.Author, event.First, event.Session)
	}
}

func tellState(id string, event dtt.Event) {
	switch event := event.(type) {
	case dtt.NeighborUp:
		out.Println(id, "item up", event.Peer)
	case dtt.NeighborDown:
		out.Println(id, "item down", event.Peer)
	case dtt.StateChanged:
		out.Println(id, "item state", event.State == dtt.StateJoined)
	case dtt.HistoryEnd:
		out.Println(id, "item history_end")
	case dtt.KeyInUse:
		out.Println(id, "item key_in_use")
	}
}

func tellMember(id, kind string, member dtt.Member) {
	out.Println(id, "item", kind, member.ID, member.Nick, string(member.Status), member.Since.UnixMilli())
}

func tellValue(id string, value dtt.Value) {
	content := hex.EncodeToString(value.Content)
	if value.Deleted {
		content = "deleted"
	}
	out.Printf("%s item %x %s %s %d %t", id, value.Key, content, value.Author, value.SentAt.UnixMilli(), value.IsReplayed)
}

func onValues(ctx context.Context, id, verb string, topic *dtt.Topic, key string, words []string) (err error) {
	switch verb {
	case "set", "delete":
		var options []dtt.WriteOption
		if words[0] != "" {
			options = append(options, dtt.WithStores(uint(number(words[0]))))
		}
		ctx, cancel := context.WithTimeout(ctx, time.Duration(number(words[1]))*time.Millisecond)
		defer cancel()
		if verb == "delete" {
			return topic.Delete(ctx, key, options...)
		}
		for _, content := range words[2:] {
			if err := topic.Set(ctx, key, bytes(content), options...); err != nil {
				return err
			}
		}
	case "get":
		var value *dtt.Value
		if value, err = topic.Get(key); value != nil {
			tellValue(id, *value)
		}
	case "values":
		var values map[string]dtt.Value
		if words[0] == "" {
			values, err = topic.LocalValues(key)
		} else {
			ctx, cancel := context.WithTimeout(ctx, time.Duration(number(words[0]))*time.Millisecond)
			defer cancel()
			values, err = topic.Values(ctx, key)
		}
		for _, value := range values {
			tellValue(id, value)
		}
	case "follow", "first":
		for value, err := range topic.Watch(ctx, key) {
			if err != nil {
				return err
			}
			tellValue(id, value)
			if verb == "first" {
				break
			}
		}
	}
	return err
}

func joinWith(ctx context.Context, node *dtt.Node, name, ticket string, words []string) (string, error) {
	schedule := must(dtt.NewSchedule())
	begins := must(schedule.Change(time.UnixMilli(int64(number(words[2]))), words[3]))
	topic, err := node.JoinTicket(ctx, ticket, dtt.WithDeliveryMaxPayload(int64(number(words[0]))), dtt.WithSchedule(schedule))
	if err != nil {
		return "", err
	}
	if words[1] != "" {
		ctx, cancel := context.WithTimeout(ctx, milliseconds(words[1]))
		defer cancel()
		if err := topic.Joined(ctx); err != nil {
			return "", errors.Join(err, topic.Close())
		}
	}
	named.Store(name, topic)
	return fmt.Sprint(begins.UnixMilli()), nil
}

// A queue is a loop over events. That of a subscription goes on where the last one stopped.
type queue func(ctx context.Context) iter.Seq2[dtt.Event, error]

func execute(ctx context.Context, id, verb string, words []string) (value string, err error) {
	switch verb {
	case "node", "keyed":
		options := []dtt.NodeOption{dtt.WithTestnet(testnet.Bootstrap()), dtt.WithOptions(words[1])}
		if verb == "keyed" {
			key := must(dtt.NewSecretKey())
			copy(key[:], bytes(words[2]))
			options = append(options, dtt.WithSecretKey(key))
		}
		node, err := dtt.NewNode(ctx, options...)
		if err != nil {
			return "", err
		}
		named.Store(words[0], node)
		return node.ID().String(), nil
	case "path":
		path, err := get[*dtt.Node](words[0]).Path(must(dtt.ParseNodeID(words[1])))
		if path == nil {
			return "none", err
		}
		return fmt.Sprint(path.Relayed, ",", path.RoundTrip.Milliseconds()), nil
	case "stop":
		return "", get[*dtt.Node](words[0]).Close()
	case "managed":
		return dtt.NewManagedTicket(must(dtt.ParseNodeID(words[0])))
	case "inspect":
		owner := ""
		if found := must(dtt.TicketOwner(words[0])); found != nil {
			owner = found.String()
		}
		return fmt.Sprintf("%s,%s,%t", must(dtt.TicketName(words[0])), owner, must(dtt.IsInvitation(words[0]))), nil
	case "create":
		return dtt.NewTicket("")
	case "join":
		var options []dtt.JoinOption
		if words[3] != "" {
			options = append(options, dtt.WithNick(words[3]))
		}
		if words[4] != "" {
			options = append(options, dtt.WithStatus([]byte(words[4])))
		}
		switch words[5] {
		case "plain":
			options = append(options, dtt.WithHandler(handler))
		case "cancelable":
			options = append(options, dtt.WithCancelableHandler(handler))
		}
		topic, err := get[*dtt.Node](words[1]).JoinTicket(ctx, words[2], options...)
		named.Store(words[0], topic)
		return "", err
	case "join_access":
		var options []dtt.JoinOption
		if words[3] != "" {
			options = append(options, dtt.WithAccessDir(words[3]))
		}
		if words[4] != "" {
			options = append(options, dtt.WithAccessSource(must(dtt.ParseNodeID(words[4]))))
		}
		topic, err := get[*dtt.Node](words[1]).JoinTicket(ctx, words[2], options...)
		named.Store(words[0], topic)
		return "", err
	case "join_name":
		topic, err := get[*dtt.Node](words[1]).Join(ctx, words[2], words[3])
		named.Store(words[0], topic)
		return "", err
	case "join_with":
		return joinWith(ctx, get[*dtt.Node](words[1]), words[0], words[2], words[3:])
	case "join_id":
		topic, err := get[*dtt.Node](words[1]).JoinID(ctx, dtt.TopicID(bytes(words[2])), words[3])
		named.Store(words[0], topic)
		return "", err
	case "create_topic":
		node := get[*dtt.Node](words[1])
		topic, err := node.JoinTicket(ctx, must(dtt.NewManagedTicket(node.ID())))
		named.Store(words[0], topic)
		return "", err
	case "derive":
		return dtt.TicketFromSecret(words[0], words[1])
	case "public":
		return dtt.PublicTopicTicket(words[0])
	case "is_closed":
		_, err := get[*dtt.Node](words[0]).Addresses()
		return strconv.FormatBool(errors.Is(err, dtt.ErrClosed)), nil
	case "testnet", "drain", "serve", "end":
		return "impossible", nil
	case "observe":
		for event, err := range get[queue](words[0])(ctx) {
			if err != nil {
				return "", err
			}
			tellState(id, event)
		}
	case "unsubscribe":
		return "", get[*dtt.Subscription]("subscription " + words[0]).Close()
	case "mode":
		node := get[*dtt.Node](words[0])
		changes := map[string]func() error{"network": node.NetworkChanged, "pause": node.Pause, "suspend": node.Suspend, "resume": node.Resume}
		err := changes[words[1]]()
		return fmt.Sprintf("%t,%t,%d", node.IsPaused(), node.IsSuspended(), must(node.Stats(ctx)).Topics), err
	case "sync":
		ctx, cancel := context.WithTimeout(ctx, milliseconds(words[1]))
		defer cancel()
		err := get[*dtt.Node](words[0]).Sync(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			return "false", nil
		}
		return "true", err
	case "sync_report":
		ctx, cancel := context.WithTimeout(ctx, milliseconds(words[1]))
		defer cancel()
		report, err := get[*dtt.Node](words[0]).SyncReport(ctx)
		return fmt.Sprintf("%s,%t", report.Outcome, report.KeeperAnswered), err
	case "subscribe":
		var subscription *dtt.Subscription
		if topic := get[*dtt.Topic](words[1]); words[2] == "" {
			subscription, err = topic.Subscribe()
		} else {
			subscription, err = topic.SubscribeAfter(number(words[2]))
		}
		named.Store(words[0], queue(subscription.Events))
		named.Store("subscription "+words[0], subscription)
		return "", err
	case "stored":
		named.Store(words[0], queue(func(ctx context.Context) iter.Seq2[dtt.Event, error] {
			return get[*dtt.Topic](words[1]).StoredAfter(ctx, number(words[2]))
		}))
	case "read":
		left := number(words[1])
		for event, err := range get[queue](words[0])(ctx) {
			if err != nil {
				return "", err
			}
			tell(id, event)
			if _, is := event.(dtt.Received); is {
				if left--; left == 0 {
					break
				}
			}
		}
	case "save":
		return "", save(ctx, id, get[queue](words[0]), get[*dtt.Topic](words[1]), words[2], number(words[3]))
	case "answer":
		get[chan verdict](words[0]) <- verdict{content: bytes(words[1])}
	case "busy":
		get[chan verdict](words[0]) <- verdict{err: dtt.ErrHandlerBusy}
	case "refuse":
		get[chan verdict](words[0]) <- verdict{err: dtt.Refuse(words[1])}
	case "fail":
		get[chan verdict](words[0]) <- verdict{err: errors.New(words[1])}
	default:
		return onTopic(ctx, id, verb, get[*dtt.Topic](words[0]), words[1:])
	}
	return "", nil
}

func onTopic(ctx context.Context, id, verb string, topic *dtt.Topic, words []string) (value string, err error) {
	switch verb {
	case "close":
		return "", topic.Close()
	case "ticket":
		return topic.Ticket(true)
	case "invite":
		return topic.Invite(ctx, dtt.Role(number(words[0])), time.Duration(number(words[1]))*time.Millisecond)
	case "revoke":
		return "", topic.CancelInvitation(ctx, words[0])
	case "grant":
		return "", topic.Grant(ctx, dtt.Role(number(words[0])), must(dtt.ParseNodeID(words[1])), must(dtt.ParseNodeID(words[2])))
	case "invite_named":
		return topic.InviteNamed(ctx, dtt.Role(number(words[0])), milliseconds(words[1]), words[2])
	case "grant_named":
		return "", topic.GrantNamed(ctx, dtt.Role(number(words[0])), words[2], must(dtt.ParseNodeID(words[1])))
	case "names":
		list, err := topic.Access()
		for key, name := range list.Names {
			out.Println(id, "item", key, name)
		}
		return "", err
	case "invitations":
		open, err := topic.Invitations(ctx)
		for _, it := range open {
			out.Println(id, "item", it.Handle, int(it.Role), it.Name, it.Issuer, it.ExpiresIn.Milliseconds())
		}
		return "", err
	case "revoke_handle":
		return "", topic.CancelInvitationByHandle(ctx, words[0])
	case "remove_with":
		return report(topic.RemoveWith(ctx, must(dtt.ParseNodeID(words[0])), dtt.KeptHistory(number(words[1])), milliseconds(words[2])))
	case "collect":
		var keepers []dtt.NodeID
		if words[1] != "" {
			keepers = append(keepers, must(dtt.ParseNodeID(words[1])))
		}
		return report(topic.CollectHistory(ctx, must(dtt.ParseNodeID(words[0])), keepers...))
	case "any_with":
		options := []dtt.RequestOption{dtt.WithMemberNick(words[2])}
		if words[3] != "" {
			options = append(options, dtt.WithWait(milliseconds(words[3])))
		}
		ctx, cancel := context.WithTimeout(ctx, milliseconds(words[1]))
		defer cancel()
		response, err := topic.RequestAnyWith(ctx, bytes(words[0]), options...)
		return response.Member.String() + "," + hex.EncodeToString(response.Content), err
	case "dial":
		// Only JoinPeer takes addresses, which JoinPeers then knows.
		peer := get[*dtt.Node](words[0])
		if err := topic.JoinPeer(ctx, peer.ID(), must(peer.Addresses())); err != nil {
			return "", err
		}
		return "", topic.JoinPeers(ctx, peer.ID())
	case "to_neighbors":
		return "", topic.BroadcastNeighbors(ctx, bytes(words[0]))
	case "holders":
		sent := must(topic.Post(ctx, bytes(words[0])))
		if err := topic.Confirm(ctx, sent, 0); err != nil {
			return "", err
		}
		holders, err := topic.Holders(ctx, sent)
		for _, member := range holders {
			tellMember(id, "joined", member)
		}
		return "", err
	case "flush":
		return "", topic.Flush(ctx)
	case "delete_log":
		return "", topic.DeleteLog(ctx)
	case "cursor":
		cursor, err := topic.CursorBefore(number(words[0]))
		return fmt.Sprint(cursor), err
	case "about":
		protocol := map[dtt.Protocol]int{dtt.ProtocolV1: 1, dtt.ProtocolV2: 2}[topic.Protocol()]
		what := fmt.Sprintf("%s,%d,%d,%t", topic.ID(), protocol, topic.MaxMessageSize(), topic.State() == dtt.StateJoined)
		return fmt.Sprintf("%s,%d,%d%s", what, must(topic.Stats()).Sent, must(topic.DHTHealth(ctx)).Lookups, listed(must(topic.Neighbors()))), nil
	case "stolen":
		return "", topic.RemoveStolen(ctx, must(dtt.ParseNodeID(words[0])))
	case "set", "delete", "get", "values", "follow", "first":
		return "", onValues(ctx, id, verb, topic, string(bytes(words[0])), words[1:])
	case "commit":
		return "", topic.Commit(ctx, number(words[0]))
	case "unconfirmed":
		uploads, err := topic.Unconfirmed(ctx, uint(number(words[0])))
		for _, it := range uploads {
			out.Println(id, "item", it.ID.Author, it.ID.Session, it.ID.Number, hex.EncodeToString(it.Note), it.Size, it.Published, it.Stored)
		}
		return "", err
	case "send_file":
		return "", topic.SendFile(ctx, words[0], bytes(words[1]))
	case "backup":
		return "", topic.Backup(ctx, words[0])
	case "remove":
		return "", topic.Remove(ctx, must(dtt.ParseNodeID(words[0])))
	case "access":
		list, err := topic.Access()
		if words[0] != "" {
			list, err = topic.AccessAfter(ctx, number(words[0]))
		}
		text := fmt.Sprintf("%d,%s,%t", list.Version, list.Owner, list.HasConflict)
		for key, role := range list.Members {
			text += fmt.Sprintf(",%s=%d", key, role)
		}
		for _, key := range list.Removed {
			text += "," + key.String()
		}
		return text, err
	case "joined":
		return "", topic.Joined(ctx)
	case "describe":
		if err := topic.SetNick(words[0]); err != nil {
			return "", err
		}
		return "", topic.SetStatus([]byte(words[1]))
	case "handle":
		if words[0] == "cancelable" {
			return "", topic.OnCancelableRequest(handler)
		}
		return "", topic.OnRequest(handler)
	case "members":
		members, err := topic.Members(ctx)
		for _, member := range members {
			tellMember(id, "joined", member)
		}
		return "", err
	case "watch":
		return "", watch(ctx, id, topic)
	case "broadcast":
		for _, content := range words {
			if err := topic.Broadcast(ctx, bytes(content)); err != nil {
				return "", err
			}
		}
		return "", nil
	case "confirm":
		sent, err := topic.Post(ctx, bytes(words[0]))
		if err != nil {
			return "", err
		}
		stores := uint(1)
		if words[1] != "" {
			stores = uint(number(words[1]))
		}
		ctx, cancel := context.WithTimeout(ctx, time.Duration(number(words[2]))*time.Millisecond)
		defer cancel()
		return "", topic.Confirm(ctx, sent, stores)
	case "consume":
		if words[0] == "callback" {
			return "impossible", nil
		}
		return "", consume(ctx, id, topic, string(bytes(words[1])))
	case "page":
		cursor := dtt.LastPage
		if words[0] != "" {
			cursor = number(words[0])
		}
		page, err := topic.StoredBefore(ctx, cursor, number(words[1]))
		for _, entry := range page {
			tell(id, entry)
		}
		return "", err
	case "request":
		ctx, cancel := context.WithTimeout(ctx, time.Duration(number(words[2]))*time.Millisecond)
		defer cancel()
		response, err := topic.Request(ctx, must(dtt.ParseNodeID(words[0])), bytes(words[1]))
		return hex.EncodeToString(response), err
	case "any":
		ctx, cancel := context.WithTimeout(ctx, time.Duration(number(words[1]))*time.Millisecond)
		defer cancel()
		response, err := topic.RequestAny(ctx, bytes(words[0]))
		return response.Member.String() + "," + hex.EncodeToString(response.Content), err
	}
	return "", fmt.Errorf("unknown command %s", verb)
}

func save(ctx context.Context, id string, events queue, topic *dtt.Topic, folder string, left uint64) error {
	for event, err := range events(ctx) {
		if err != nil {
			return err
		}
		message, is := event.(dtt.Received)
		if !is {
			continue
		}
		file, err := topic.SavePiece(ctx, message, folder)
		if err != nil {
			return err
		}
		if file == nil {
			out.Println(id, "item none")
		} else {
			out.Println(id, "item piece", hex.EncodeToString(file.Note), file.Size, file.Saved, file.Path)
		}
		if left--; left == 0 {
			break
		}
	}
	return nil
}

var errHandler = errors.New("the scenario has asked for that")

func consume(ctx context.Context, id string, topic *dtt.Topic, failing string) error {
	defer func() {
		if value := recover(); value != nil && value != errHandler {
			panic(value)
		}
	}()
	for event, err := range topic.Events(ctx) {
		if err != nil {
			return err
		}
		message, is := event.(dtt.Received)
		if !is {
			continue
		}
		if string(message.Content) == failing {
			tell(id, message)
			panic(errHandler)
		}
		if message.Cursor != 0 {
			if err := topic.Commit(ctx, message.Cursor); err != nil {
				return err
			}
		}
		tell(id, message)
	}
	return nil
}

func watch(ctx context.Context, id string, topic *dtt.Topic) error {
	for event, err := range topic.MemberChanges(ctx) {
		if err != nil {
			return err
		}
		switch event := event.(type) {
		case dtt.MemberJoined:
			tellMember(id, "joined", event.Member)
		case dtt.MemberChanged:
			tellMember(id, "changed", event.Member)
		case dtt.MemberLeft:
			tellMember(id, "left", event.Member)
		}
	}
	return nil
}

func main() {
	testnet = must(dtt.NewTestnet())
	defer testnet.Close()
	cancels := map[string]context.CancelFunc{}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<24)
	for lines.Scan() {
		words := strings.Split(lines.Text(), " ")
		id, verb := words[0], words[1]
		if verb == "cancel" {
			cancels[id]()
			continue
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancels[id] = cancel
		go func() {
			value, err := execute(ctx, id, verb, words[2:])
			failure := &dtt.Error{}
			errors.As(err, &failure)
			switch {
			case err == nil:
				out.Println(id, "ok", value)
			case errors.Is(err, context.Canceled):
				out.Println(id, "canceled")
			case errors.Is(err, context.DeadlineExceeded) && failure.Status == 0:
				out.Println(id, "error", int(dtt.ErrTimeout), failure.IsWritten, failure.IsLogLocked, failure.Refusal, err)
			default:
				out.Println(id, "error", int(failure.Status), failure.IsWritten, failure.IsLogLocked, failure.Refusal, err)
			}
		}()
	}
}
