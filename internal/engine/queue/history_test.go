package queue

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// historyOf returns the history that session show prints for the rig's session.
func (r *rig) historyOf() History {
	r.t.Helper()
	i, ok := r.m.Info(sid)
	if !ok {
		r.t.Fatal("there is no session")
	}
	return i.History
}

// The number of dropped messages and the reason of the last disconnect survive a restart; a
// crash loses at most half of the count.
func TestHistoryOutlivesTheProcess(t *testing.T) {
	r := newRig(t, true)
	defer func() { r.stop() }()
	o := Options{MaxOnline: -1, MaxOffline: 3}
	r.defaults = func() Options { return o }
	a, _ := r.attach(o)
	a.Detach(DetachOptions{Expiry: message.NeverExpires, Reason: "lost"})
	for range 13 {
		_, _ = r.deliver(1)
	}
	want := r.historyOf()
	if want.Dropped != 10 || want.OfflineReason != "lost" || want.OfflineSince.IsZero() {
		t.Fatalf("%+v", want)
	}
	r.stop()
	r.start()
	if got := r.historyOf(); got.Dropped != 10 || got.OfflineReason != "lost" || got.OfflineSince.UnixMilli() != want.OfflineSince.UnixMilli() {
		t.Errorf("after a restart: %+v, want %+v", got, want)
	}
	for range 15 { // 25 in all; the last record is of 21
		_, _ = r.deliver(1)
	}
	r.must(r.store.Close()) // as a crash: the manager writes nothing more
	crashed := r.m
	r.start()
	crashed.Close()
	if got := r.historyOf().Dropped; got < 13 || got > 25 {
		t.Errorf("after a crash %d of 25 dropped messages are known", got)
	}
	if _, _ = r.attach(o); r.historyOf().OfflineReason != "" || !r.historyOf().OfflineSince.IsZero() {
		t.Errorf("online: %+v", r.historyOf())
	}
	r.must(r.store.Close())
	crashed = r.m
	r.start()
	crashed.Close()
	if got := r.historyOf(); got.OfflineReason != brokerEnded {
		t.Errorf("after a crash while the client was connected: %+v", got)
	}
}

// The history of a session moves with its queue. Merging it repeatedly does not change the
// count.
func TestHistoryMovesWithTheSession(t *testing.T) {
	from, to := newRig(t, true), newRig(t, true)
	defer from.stop()
	defer to.stop()
	o := Options{MaxOnline: -1, MaxOffline: 1}
	a, _ := from.attach(o)
	a.Detach(DetachOptions{Expiry: message.NeverExpires, Reason: "lost"})
	for range 5 {
		_, _ = from.deliver(1)
	}
	h, err := from.m.Export(t.Context(), sid, 0, PageEntries, alwaysTheirs)
	if err != nil || h.History.Dropped != 4 {
		t.Fatalf("%+v, %v", h.History, err)
	}
	to.open(o, true)
	to.m.Get(sid).SetOfflineSince(time.Now()) // no client has connected here
	for range 3 {
		_, _ = to.deliver(1)
	}
	for range 2 {
		to.m.MergeHistory(sid, h.History)
	}
	if got := to.historyOf(); got.Dropped != 6 || got.OfflineReason != "lost" {
		t.Errorf("%+v", got)
	}
	to.open(o, false) // the session returns, and another node has counted further
	to.m.MergeHistory(sid, History{Dropped: 9})
	if got := to.historyOf(); got.Dropped != 9 {
		t.Errorf("%+v", got)
	}
	to.open(o, true) // it returns before the other node has asked for the history
	if got := to.historyOf(); got.Dropped != 9 {
		t.Errorf("back at once: %+v", got)
	}
}
