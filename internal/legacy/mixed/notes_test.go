package mixed

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// sentNotes collects the notes that a router sends.
type sentNotes struct {
	router.Links
	notes chan []byte
}

func (s sentNotes) Forward(_ message.NodeID, f peer.Publish, _ peer.Reply) {
	s.notes <- f.Message.Payload
}

// An old node can put several questions about retained messages in one frame.
func TestRouterAnswersEachNoteOfAFrame(t *testing.T) {
	const question, answer = 7, 8
	encode := func(kind, number uint64) []byte {
		return fields.AppendStrings(message.ID{}.AppendBinary(fields.AppendNumbers(nil, kind, number)), "", "")
	}
	links := sentNotes{notes: make(chan []byte, 4)}
	r := router.New(router.Config{Links: links, Metrics: metrics.New()})
	a := New(Config{Router: r, Logger: slog.New(slog.DiscardHandler)})
	receive := func(b []byte) (code peer.Code) {
		a.Receive(t.Context(), peer.Identity{Node: 2}, new(newNotes(b)), func(c peer.Code) { code = c })
		return code
	}
	if code := receive(slices.Concat(encode(question, 1), encode(noteAllow, 0), encode(question, 2))); code != peer.CodeAccepted {
		t.Errorf("the frame was answered with %v", code)
	}
	if code := receive([]byte{question}); code != peer.CodeError {
		t.Errorf("a truncated note was answered with %v", code)
	}
	r.Close()
	close(links.notes)
	var got []string
	for b := range links.notes {
		got = append(got, string(b))
	}
	if slices.Sort(got); !slices.Equal(got, []string{string(encode(answer, 1)), string(encode(answer, 2))}) {
		t.Errorf("answers: %q", got)
	}
}
