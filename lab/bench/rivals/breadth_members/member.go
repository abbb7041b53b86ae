// The member of breadth.py that uses Go. orders.py describes what it does.
package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"dtt"
)

const (
	digits = 16
	page   = 50
)

func check(err error) {
	if err != nil {
		log.Fatal("member.go: ", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func require(holds bool, complaint string) {
	if !holds {
		log.Fatal("member.go: ", complaint)
	}
}

type order struct {
	name  string
	first int
	count int
	text  string
	// All contents share this buffer, since they differ only in their digits.
	buffer []byte
}

func parse(line string) order {
	words := strings.SplitN(line, " ", 5)
	return order{
		name:   words[0],
		first:  must(strconv.Atoi(words[1])),
		count:  must(strconv.Atoi(words[2])),
		buffer: bytes.Repeat([]byte("."), must(strconv.Atoi(words[3]))),
		text:   words[4],
	}
}

func (o order) content(number int) []byte {
	for place := digits - 1; place >= 0; place-- {
		o.buffer[place] = byte('0' + number%10)
		number /= 10
	}
	return o.buffer
}

func (o order) key(number int) string { return o.text + "/" + strconv.Itoa(number) }

func (o order) check(number int, content []byte) {
	require(bytes.Equal(content, o.content(number)), "a content is missing or wrong")
}

// checkStored checks an entry of the log.
func (o order) checkStored(number int, event dtt.Event) {
	message, isMessage := event.(dtt.Received)
	require(isMessage, "the log has a gap")
	o.check(number, message.Content)
}

// tickOff checks a value, which may come in any order, but only once.
func (o order) tickOff(seen map[int]bool, value dtt.Value) {
	number := must(strconv.Atoi(strings.TrimPrefix(value.Key, o.text+"/")))
	require(number >= o.first && number < o.first+o.count && !seen[number], "a key is unknown, or came twice")
	seen[number] = true
	o.check(number, value.Content)
}

type member struct {
	node   *dtt.Node
	topic  *dtt.Topic
	events *dtt.Subscription
}

func (m *member) nextMessage(ctx context.Context) dtt.Received {
	for {
		switch event := must(m.events.Next(ctx)).(type) {
		case dtt.Received:
			return event
		case dtt.Lagged, dtt.Missed:
			log.Fatal("member.go: messages were lost")
		}
	}
}

func (m *member) expect(ctx context.Context, o order, number int) dtt.Received {
	message := m.nextMessage(ctx)
	o.check(number, message.Content)
	return message
}

func (m *member) readStored(ctx context.Context, o order) {
	number := o.first
	for event, err := range m.topic.StoredAfter(ctx, 0) {
		check(err)
		o.checkStored(number, event)
		number++
	}
	require(number == o.first+o.count, "the log has a wrong number of messages")
}

func (m *member) readPage(ctx context.Context, o order) {
	events := must(m.topic.StoredBefore(ctx, dtt.LastPage, page))
	require(len(events) == page, "the page has a wrong number of messages")
	for offset, event := range events {
		o.checkStored(o.first+offset, event)
	}
}

func (m *member) list(ctx context.Context, o order) {
	seen := map[int]bool{}
	for _, value := range must(m.topic.Values(ctx, o.text+"/#")) {
		o.tickOff(seen, value)
	}
	require(len(seen) == o.count, "values are missing")
}

func (m *member) watch(ctx context.Context, o order) {
	seen := map[int]bool{}
	for value, err := range m.topic.Watch(ctx, o.text+"/#") {
		check(err)
		o.tickOff(seen, value)
		if len(seen) == o.count {
			return
		}
	}
	log.Fatal("member.go: the watch has ended")
}

func (m *member) saveFile(ctx context.Context, folder string) string {
	for {
		saved := must(m.topic.SavePiece(ctx, m.nextMessage(ctx), folder))
		if saved != nil && saved.Path != "" {
			return saved.Path
		}
	}
}

func echo(_ context.Context, _ dtt.NodeID, request []byte) ([]byte, error) { return request, nil }

// obey carries out an order, and returns its result.
func (m *member) obey(ctx context.Context, o order) string {
	switch o.name {
	case "create":
		return must(dtt.NewTicket(""))
	case "open":
		m.node = must(dtt.NewNode(ctx, dtt.WithOptions(o.text)))
		return m.node.ID().String()
	case "join":
		m.topic = must(m.node.JoinTicket(ctx, o.text))
		return must(m.topic.Ticket(true))
	case "joined":
		check(m.topic.Joined(ctx))
	case "subscribe":
		m.events = must(m.topic.Subscribe())
	case "flush":
		check(m.topic.Flush(ctx))
	case "close":
		check(m.node.Close())
	case "read_stored":
		m.readStored(ctx, o)
	case "backup":
		check(m.topic.Backup(ctx, o.text))
	case "list":
		m.list(ctx, o)
	case "watch":
		m.watch(ctx, o)
	case "serve":
		check(m.topic.OnRequest(echo))
	case "send_file":
		check(m.topic.SendFile(ctx, o.text, nil))
	case "save_file":
		return m.saveFile(ctx, o.text)
	default:
		step := m.stepOf(ctx, o)
		for offset := range o.count {
			step(o.first + offset)
		}
	}
	return ""
}

// stepOf returns what an order does with each of its numbers.
func (m *member) stepOf(ctx context.Context, o order) func(number int) {
	switch o.name {
	case "send":
		return func(number int) { check(m.topic.Broadcast(ctx, o.content(number))) }
	case "receive":
		return func(number int) { m.expect(ctx, o, number) }
	case "ping":
		return func(number int) {
			check(m.topic.Broadcast(ctx, o.content(number)))
			m.expect(ctx, o, number)
		}
	case "pong":
		return func(number int) {
			m.expect(ctx, o, number)
			check(m.topic.Broadcast(ctx, o.content(number)))
		}
	case "confirm":
		return func(number int) {
			posted := must(m.topic.Post(ctx, o.content(number)))
			check(m.topic.Confirm(ctx, posted, 1))
		}
	case "consume":
		return func(number int) {
			message := m.expect(ctx, o, number)
			check(m.topic.Commit(ctx, message.Cursor))
		}
	case "read_page":
		return func(int) { m.readPage(ctx, o) }
	case "set":
		return func(number int) { check(m.topic.Set(ctx, o.key(number), o.content(number))) }
	case "get":
		return func(number int) {
			value := must(m.topic.Get(o.key(number)))
			require(value != nil, "a value is missing")
			o.check(number, value.Content)
		}
	case "find":
		return func(number int) {
			key := o.key(number)
			values := must(m.topic.Values(ctx, key))
			o.check(number, values[key].Content)
		}
	case "request":
		other := must(dtt.ParseNodeID(o.text))
		return func(number int) {
			answer := must(m.topic.Request(ctx, other, o.content(number)))
			o.check(number, answer)
		}
	case "members":
		other := must(dtt.ParseNodeID(o.text))
		return func(int) {
			members := must(m.topic.Members(ctx))
			require(len(members) == 1 && members[0].ID == other, "the list of members is wrong")
		}
	}
	panic("unknown order: " + o.name)
}

func main() {
	// Programs usually pass a context that can end, and that costs more than the background context.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	var m member
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		result := m.obey(ctx, parse(lines.Text()))
		fmt.Println(result)
	}
}
