package router

import (
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Changed settings hold for the next message.
func TestSettingsHoldForTheNextMessage(t *testing.T) {
	w := newWorld(t, func(c *testConfig) { c.MaxRetainedMessage = 4 })
	kept := func() []string {
		var got []string
		w.Retained("", "#", func(m *message.Packed) { got = append(got, m.Topic()) })
		slices.Sort(got)
		return got
	}
	publish := func(topic string) {
		w.publish(t, &message.Message{Topic: topic, Payload: []byte("12345"), Retain: true, QoS: 1})
	}
	publish("too/large")
	w.settings.MaxRetainedMessage = 5
	publish("fits/now")
	w.settings.MaxRetainedBytes = 1
	publish("no/room")
	if got := kept(); !slices.Equal(got, []string{"fits/now"}) {
		t.Errorf("retained %v", got)
	}
}
