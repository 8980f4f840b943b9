package router

import (
	"errors"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// An import replaces only imported messages, and no subscriber gets the message.
func TestImportRetained(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.MaxRetainedMessage = 10 })
	w.subscribe(t, "c", message.Subscription{Filter: "#"})
	expires := time.Now().Add(time.Hour).UnixMilli()
	for _, step := range []struct {
		m    *message.Message
		try  bool
		want message.Import
		err  error
	}{
		{m: &message.Message{Topic: "t", Payload: []byte("1")}, try: true, want: message.ImportCreated},
		{m: &message.Message{Topic: "t", Payload: []byte("1")}, want: message.ImportCreated},
		{m: &message.Message{Topic: "t", Payload: []byte("1")}, want: message.ImportUnchanged},
		{m: &message.Message{Topic: "t", Payload: []byte("1"), Expires: expires}, want: message.ImportUpdated},
		{m: &message.Message{Topic: "t", Payload: []byte("1"), Expires: expires - 1500}, want: message.ImportUnchanged},
		{m: &message.Message{Topic: "t", Payload: []byte("more than ten")}, err: session.ErrRetainTooLarge},
	} {
		got, err := w.ImportRetained(t.Context(), step.m, step.try)
		if got != step.want || !errors.Is(err, step.err) {
			t.Errorf("%+v: %d, %v", step, got, err)
		}
	}
	if names := w.names(); len(names) > 0 {
		t.Errorf("subscribers got it: %v", names)
	}
	w.publish(t, retain("t", "client's", 1))
	if got, err := w.ImportRetained(t.Context(), &message.Message{Topic: "t", Payload: []byte("2")}, false); got != message.ImportKept || err != nil {
		t.Errorf("over a client's message: %d, %v", got, err)
	}
}
