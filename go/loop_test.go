package dtt_test

import (
	"slices"
	"testing"

	"dtt"
)

func TestALoopOfANamedReaderGoesBackOnlyToAMessageThatIsNotCommitted(t *testing.T) {
	t.Parallel()
	topic := join(t, newNode(t, dtt.WithLogPath(t.TempDir()+"/log"), dtt.WithLogReader("printer")))
	for _, text := range []string{"committed", "fails", "behind"} {
		ok(t, topic.Broadcast(limit(t), []byte(text)))
	}

	var texts []string
	// Each new subscriber begins with the topic's state, so loops that always went back would never get further.
	for loops := 0; loops < 50 && len(texts) < 4; loops++ {
		for event, err := range topic.Events(limit(t)) {
			ok(t, err)
			if message, isMessage := event.(dtt.Received); isMessage {
				texts = append(texts, string(message.Content))
				if len(texts) != 2 {
					ok(t, topic.Commit(limit(t), message.Cursor))
				}
			}
			break
		}
	}
	if !slices.Equal(texts, []string{"committed", "fails", "fails", "behind"}) {
		t.Errorf("the loops got %q", texts)
	}
}

// A closed topic takes no commit, so loops that went back to the last commit would never end.
func TestTheLoopsOfANamedReaderGoOnAfterTheNodeHasClosed(t *testing.T) {
	t.Parallel()
	node := newNode(t, dtt.WithLogPath(t.TempDir()+"/log"), dtt.WithLogReader("printer"))
	topic := join(t, node)
	sent := []string{"first", "second", "third"}
	for _, text := range sent {
		ok(t, topic.Broadcast(limit(t), []byte(text)))
	}
	ok(t, topic.Flush(limit(t)))

	var texts []string
	takeOne := func() {
		for event, err := range topic.Events(limit(t)) {
			ok(t, err)
			if message, isMessage := event.(dtt.Received); isMessage {
				texts = append(texts, string(message.Content))
				return
			}
		}
	}
	takeOne()
	ok(t, node.Close())
	for range sent {
		takeOne()
	}

	// The queue may end before the engine has read all of the log.
	if len(texts) > len(sent) || !slices.Equal(texts, sent[:len(texts)]) {
		t.Errorf("the loops got %q", texts)
	}
}
