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
