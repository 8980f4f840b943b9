package queue

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestResendDoesNotEndWithAnOldValue(t *testing.T) {
	type sent struct {
		topic          string
		qos            byte
		isDue, isAcked bool
	}
	old := sent{topic: "t", qos: 1, isDue: true}
	for name, tc := range map[string]struct {
		window []sent
		want   []uint16
	}{
		"the newer value is not due":       {[]sent{old, old, {topic: "t", qos: 1}}, nil},
		"the newer value is due too":       {[]sent{old, old}, []uint16{1, 2}},
		"the newer value has QoS 2":        {[]sent{old, {topic: "t", qos: 2, isDue: true}}, []uint16{1, 2}},
		"another topic is newer":           {[]sent{old, {topic: "u", qos: 1}}, []uint16{1}},
		"the client has skipped a message": {[]sent{old, {topic: "t", qos: 1, isAcked: true}, {topic: "t", qos: 1}}, []uint16{1}},
	} {
		t.Run(name, func(t *testing.T) {
			var w inflight
			due, later := monotonic.Now(), monotonic.Of(time.Now().Add(time.Hour))
			for _, s := range tc.window {
				e := &entry{msg: &message.Message{Topic: s.topic}, entryOrigin: &plainOrigin, qos: s.qos, state: entrySent, sentAt: later}
				w.assignID(e)
				if s.isDue {
					e.sentAt = due
				}
				if s.isAcked {
					w.recordProgress(e)
					w.removeEntry(e)
				}
			}
			w.resendOlder(due)
			var got []uint16
			for _, o := range w.toSend.All() {
				got = append(got, o.e.pid)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
