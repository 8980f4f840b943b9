package meta

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestSilenceWithoutOwnPauses: time in which this process did not run does not count as silence of
// other nodes.
func TestSilenceWithoutOwnPauses(t *testing.T) {
	heard := time.Now()
	now := heard
	var q silenceTimer
	look := func(d time.Duration) time.Duration {
		now = now.Add(d)
		return q.measure(heard, now)
	}
	for range 10 {
		look(runInterval)
	}
	if d := look(time.Minute); d > 10*runInterval+maxMeasured {
		t.Errorf("after a pause of this process the silence lasts %v", d)
	}
	heard = now
	if d := look(runInterval); d > runInterval {
		t.Errorf("the silence lasts %v after something was heard", d)
	}
	for range 100 {
		look(runInterval)
	}
	if d := look(0); d != 101*runInterval {
		t.Errorf("100 looks later the silence lasts %v", d)
	}
}

// TestPausesChangeNoLeader: members that do not answer for up to 0.8 s do not count as dead. Longer cuts may exceed the
// leader timeout of 1.5 s, because Raft adds up to 0.3 s between heartbeats before and after the cut, and a back-off.
func TestPausesChangeNoLeader(t *testing.T) {
	for _, size := range []int{2, 3} {
		synctest.Test(t, func(t *testing.T) {
			nodes := cluster(t, size)
			lead := leaderOf(t, nodes)
			term := lead.store.raftNode.raft.CurrentTerm()
			for i := range 40 {
				n := nodes[i%size]
				n.net.disconnect(n)
				time.Sleep(time.Duration(200+i*15) * time.Millisecond)
				n.net.rejoin(n)
				time.Sleep(time.Duration(400+i*37%300) * time.Millisecond)
			}
			if now := lead.store.raftNode.raft.CurrentTerm(); now != term || !lead.store.Status().Leads {
				t.Errorf("%d nodes: term %d became %d", size, term, now)
			}
		})
	}
}

// TestEndedLeaderIsReplacedAtOnce: the election does not wait for the timeout if the leader refuses
// connections.
func TestEndedLeaderIsReplacedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := cluster(t, 3)
		lead := leaderOf(t, nodes)
		rest, id := except(nodes, lead), lead.id
		lead.crash()
		began := time.Now()
		for _, n := range rest {
			n.store.OnLinkChange(id, false)
			n.store.OnMemberEnded(id)
		}
		poll.Until(t, "another leads", func() bool { return rest[0].store.leading.Load() != nil || rest[1].store.leading.Load() != nil })
		if d := time.Since(began); d > 600*time.Millisecond {
			t.Errorf("the leader was replaced after %v", d)
		}
	})
}

// TestSurvivorGoesOn: if one of two nodes has announced its stop, the other continues without
// waiting, provided that its settings allow all operations without a quorum. It leads again when
// the first node is back.
func TestSurvivorGoesOn(t *testing.T) {
	for _, alone := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			nodes := cluster(t, 2, func(c *Config) { c.MayContinueAlone = func() bool { return alone } })
			stays, goes := nodes[1], leaderOf(t, nodes)
			if stays == goes {
				stays = nodes[0]
			}
			link := func(up bool) {
				stays.store.OnLinkChange(goes.id, up)
				if goes.store != nil {
					goes.store.OnLinkChange(stays.id, up)
				}
			}
			link(true)
			if err := goes.store.Resign(t.Context()); err != nil {
				t.Fatal(err)
			}
			goes.stop()
			link(false)
			began := time.Now()
			r, err := stays.store.Register(t.Context(), durable("c"), Options{WithoutQuorum: true})
			switch d := time.Since(began); {
			case err != nil:
				t.Fatal(err)
			case alone && d > 100*time.Millisecond:
				t.Errorf("the other's clients waited for %v", d)
			case !alone && d < time.Second:
				t.Errorf("the grace was not waited for: %v", d)
			}
			time.Sleep(time.Minute)
			goes.start()
			link(true)
			began = time.Now()
			poll.Until(t, "there is a leader again", func() bool { return stays.store.Status().Quorum && goes.store.Status().Quorum })
			if d := time.Since(began); d > 500*time.Millisecond {
				t.Errorf("a leader was there %v after the other was back", d)
			}
			poll.Until(t, "both know the session", func() bool {
				s, ok := goes.store.Session(message.SessionID{ClientID: "c"})
				return ok && s.HasEpoch(r.Epoch)
			})
		})
	}
}
