package queue

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
)

func followingDisk(count int) Options {
	return Options{MaxOnline: count, MaxOffline: count, HasAutoOnline: true, HasAutoOffline: true, MaxInflight: 1}
}

func (r *rig) countKept(qos byte, offered int) (kept int) {
	for range offered {
		if _, err := r.deliver(qos); err == nil {
			kept++
		}
	}
	return kept
}

func TestAutomaticCountDropsOnlyQoS0(t *testing.T) {
	for _, c := range []struct {
		isStored bool
		qos      byte
		want     int
	}{{true, 2, 30}, {true, 0, 10}, {false, 1, 30}, {false, 0, 10}} {
		r := newRig(t, c.isStored)
		r.attach(followingDisk(10))
		if kept := r.countKept(c.qos, 30); kept != c.want {
			t.Errorf("%+v: %d are kept", c, kept)
		}
		r.stop()
	}
}

func TestQoS0DisplacesNoStoredMessage(t *testing.T) {
	r := newRig(t, true)
	defer r.stop()
	o := followingDisk(10)
	o.LIFO = true
	q := r.open(o, false)
	r.countKept(1, 20)
	r.attach(o)
	r.countKept(1, 10)
	r.countKept(0, 30)
	r.must(q.flush(t.Context()))
	if on, _ := r.store.Queue(sid); on.Messages != 30 || q.Waiting() != 40 {
		t.Errorf("%d messages are stored, and %d wait", on.Messages, q.Waiting())
	}
}

func TestQueueWithoutDiskRoom(t *testing.T) {
	for name, c := range map[string]struct {
		options        Options
		limit          int64
		refuses, drops bool
	}{
		"short":            {followingDisk(10), 1 << 20, false, false},
		"beyond the count": {followingDisk(10), 1000, true, false},
		"below the count":  {followingDisk(100), 1000, true, false},
		"unlimited":        {unlimited(), 1000, true, false},
		"at its own limit": {Options{MaxOffline: 20}, 1000, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, true)
			defer r.stop()
			r.defaults = func() Options { return c.options }
			r.open(c.options, false)
			r.countKept(1, 20)
			r.restart()
			r.m.cfg.Disk = &diskshare.Limits{}
			r.m.cfg.Disk.Set(diskshare.Active, 1)
			r.m.cfg.Disk.Set(diskshare.Offline, c.limit)
			refuses, drops := r.m.FindRoom(sid, "t") == Full, r.countKept(1, 1) == 0
			if announced := r.m.ReviewFull(); refuses != c.refuses || drops != c.drops || (announced != nil) != refuses {
				t.Errorf("refuses: %v, drops: %v, announced: %v", refuses, drops, announced)
			}
		})
	}
}

func TestChangedLimitReachesOfflineSession(t *testing.T) {
	for own, want := range map[*int]int{nil: 10, new(5): 0} {
		r := newRig(t, true)
		live := Options{MaxOffline: 5, HasLiveOfflineCount: true, HasLiveOfflineBytes: true}
		r.defaults = func() Options { return live }
		o := live
		o.FixLimits(nil, own)
		r.open(o, false)
		r.countKept(1, 8)
		live.MaxOffline = 15
		if kept := r.countKept(1, 20); kept != want {
			t.Errorf("%d further messages are kept, want %d", kept, want)
		}
		live.MaxOffline, live.MaxOfflineBytes = -1, 1
		if r.countKept(1, 1) != 0 {
			t.Error("the new limit in bytes does not apply")
		}
		r.stop()
	}
}

func TestQoS0DoesNotPutACleanSessionBehind(t *testing.T) {
	r := newRig(t, false)
	defer r.stop()
	r.attach(Options{MaxOnline: -1, MaxInflight: 1, MaxOnlineBytes: 4 * largeSize, HasAutoOnlineBytes: true})
	for range 10 {
		_ = r.large(0) // some are dropped
	}
	for _, want := range []Room{HasRoom, HasRoom, Behind} {
		if got := r.m.FindRoom(sid, "t"); got != want {
			t.Errorf("the room is %d, want %d", got, want)
		}
		r.must(r.large(1))
		r.must(r.large(1))
	}
}
