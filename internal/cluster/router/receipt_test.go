package router

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A full group makes room for a new job by dropping an expired one. The receipt is about the new job alone.
func TestReceiptIgnoresTheDropOfAnOlderJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, nil)
		var running sync.WaitGroup
		running.Go(func() { w.groups.Run(t.Context()) })
		t.Cleanup(running.Wait)
		d := groupinfo.NewDeclaration(group.Key{Name: "g", Filter: "t"})
		d.MaxMessages, d.Overflow = 2, groupinfo.DropNew
		w.Apply(1, []state.Event{state.DeclarationChanged{New: &d}})
		publish := func(expires int64) (r session.Receipt) {
			done := make(chan error, 1)
			m := &message.Message{Topic: "t", QoS: 2, Expires: expires}
			w.Publish(m, session.PublishOptions{Receipt: &r}, func(result session.PublishResult) { done <- result.Err })
			must(t, <-done)
			return r
		}
		publish(0)
		publish(time.Now().Add(time.Minute).UnixMilli())
		if r := publish(0); r != (session.Receipt{Discarded: session.DiscardedDropped}) {
			t.Errorf("a job that has found no room has the receipt %+v", r)
		}
		time.Sleep(2 * time.Minute)
		if r := publish(0); r.Discarded != "" || r.Groups != 1 || r.JobID == (message.JobID{}) {
			t.Errorf("a job that has taken the place of an expired one has the receipt %+v", r)
		}
	})
}
