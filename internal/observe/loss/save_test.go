package loss

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, after := New(1), New(1)
		lost := Loss{Reason: Expired, Client: message.SessionID{Mountpoint: "m", ClientID: "c"}, Topic: "a/b", Messages: 3}
		before.Add(lost)
		before.AddDisk("n1", 7)
		time.Sleep(2 * time.Hour)
		before.Add(lost)
		encoded, _ := before.Encode()
		if err := after.Restore(encoded); err != nil {
			t.Fatal(err)
		}
		encoded[len(encoded)/2] ^= 1
		if after.Restore(encoded) == nil || after.Restore(nil) == nil {
			t.Error("damaged counts were accepted")
		}
		addAndReport := func(l *Ledger) []any {
			l.Add(lost)
			return []any{l.Total(time.Hour), l.Clients(MaxSince), l.Topics(MaxSince), l.Disks(MaxSince)}
		}
		if diff := cmp.Diff(addAndReport(before), addAndReport(after)); diff != "" {
			t.Error(diff)
		}
	})
}
