package handover

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// TestEntryIsHandedOverWhole: every field of an entry reaches the next owner of the queue.
func TestEntryIsHandedOverWhole(t *testing.T) {
	want := msgstore.Entry{
		QoS: 2, Retain: true, State: msgstore.Released, PacketID: 7, Order: 3,
		SubscriptionIDs: []uint32{1, 2}, Group: "g", Filter: "a/#",
	}
	for v, i := reflect.ValueOf(want), 0; i < v.NumField(); i++ {
		if v.Field(i).IsZero() {
			t.Errorf("the test sets no %s", v.Type().Field(i).Name)
		}
	}
	m := &message.Message{ID: message.ID{Origin: 1, Sequence: 1}, Topic: "a/b", Payload: []byte("x")}
	part := queue.Part{Entries: []queue.Stored{{Seq: 5, Message: m, Entry: want}}}
	got, err := decodePart(encodeAnswer(answer{part: part}, &clusterpb.PullRequest{}))
	if err != nil || len(got.Entries) != 1 {
		t.Fatalf("%d entries, %v", len(got.Entries), err)
	}
	if d := cmp.Diff(want, got.Entries[0].Entry); d != "" {
		t.Error(d)
	}
}
