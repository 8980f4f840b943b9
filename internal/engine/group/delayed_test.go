package group

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// delay stores a message for each delay. Its topic is its position among all messages of the rig.
func (r *rig) delay(first int, delays ...time.Duration) {
	r.cfg.Txns.Do(func(tx *txn.Tx) {
		for i, d := range delays {
			msg := &message.Message{ID: message.ID{Sequence: uint64(first + i + 1)}, Topic: strconv.Itoa(first + i), QoS: 2}
			r.wheel.Add(tx, msg, tx.Time()+toTicketTime(d), dispatch.Random, nil)
		}
	})
	r.must(r.cfg.Txns.Flush(r.t.Context()))
}

func (r *rig) countDelayedSegments() (n int) {
	r.cfg.Txns.Do(func(*txn.Tx) { n = len(r.findPartition(delayedKey()).segments) })
	return n
}

// releaseFor plays the router. route returns an obstacle, or "" to take the message.
func (r *rig) releaseFor(d time.Duration, route func(*Release) string) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		pause := r.wheel.ReleaseDue(func(due *Release) string {
			obstacle := route(due)
			if obstacle == "" {
				r.cfg.Txns.Do(func(tx *txn.Tx) { r.must(due.Take(tx)) })
			}
			return obstacle
		})
		if pause == 0 {
			r.must(r.cfg.Txns.Flush(r.t.Context()))
			continue
		}
		select {
		case <-r.wheel.Changes():
		case <-time.After(min(pause, time.Until(end))):
		}
	}
}

func spreadDelays(order string, count int, longest time.Duration) (delays []time.Duration) {
	for i := range count {
		delays = append(delays, longest/time.Duration(count)*time.Duration(i))
	}
	switch order {
	case "descending":
		slices.Reverse(delays)
	case "random":
		rand.New(rand.NewPCG(1, 2)).Shuffle(count, func(i, j int) { delays[i], delays[j] = delays[j], delays[i] })
	}
	return delays
}

func TestAnyOrderOfDelaysNeedsFewSegments(t *testing.T) {
	for _, order := range []string{"ascending", "descending", "random"} {
		t.Run(order, func(t *testing.T) {
			withRig(t, func(r *rig) {
				for i, longest := range []time.Duration{time.Minute, 24 * time.Hour, 497 * 24 * time.Hour} {
					r.delay(i*2000, spreadDelays(order, 2000, longest)...)
				}
				if n := r.countDelayedSegments(); n > 70*(topLevel+1) {
					t.Errorf("6,000 messages have %d segments", n)
				}
			})
		})
	}
}

func TestDelayedMessagesAreNeitherEarlyNorLate(t *testing.T) {
	withRig(t, func(r *rig) {
		began, delays := time.Now(), spreadDelays("random", 600, 5*time.Minute)
		r.delay(0, delays...)
		released := map[string]bool{}
		r.releaseFor(5*time.Minute+time.Second, func(due *Release) string {
			i, _ := strconv.Atoi(due.Message.Topic)
			if late := time.Since(began) - delays[i]; late < 0 || late > clockMargin+finestWidth || released[due.Message.Topic] {
				t.Errorf("message %d is released %v after its time; again: %v", i, late, released[due.Message.Topic])
			}
			released[due.Message.Topic] = true
			return ""
		})
		if len(released) != len(delays) || r.CountDelayed() != 0 {
			t.Errorf("%d of %d messages were released, and %d wait", len(released), len(delays), r.CountDelayed())
		}
	})
}

// The later messages arrive while the earlier ones are on each level of the wheel.
func TestMessagesWithOneDueTimeKeepTheirOrder(t *testing.T) {
	withRig(t, func(r *rig) {
		var got, want []string
		record := func(due *Release) string {
			got = append(got, due.Message.Topic)
			return ""
		}
		for i, due := 0, time.Now().Add(290*time.Second); time.Until(due) > 0; i++ {
			r.delay(i, time.Until(due))
			want = append(want, strconv.Itoa(i))
			r.releaseFor(1500*time.Millisecond, record)
		}
		if r.releaseFor(time.Second, record); !slices.Equal(got, want) {
			t.Errorf("got %v", got)
		}
	})
}

func TestMissedMessagesArePacedInOrderAndInFewSegments(t *testing.T) {
	withRig(t, func(r *rig) {
		r.cfg.Txns.Do(func(*txn.Tx) { r.settings.CatchUpRate = 100 })
		delays := spreadDelays("descending", 1000, 10*time.Minute)
		r.delay(0, delays...)
		r.restart()
		time.Sleep(10 * time.Minute)
		_, edition, _ := r.ListSegments()
		r.Release(edition)
		next, mostSegments := len(delays)-1, 0
		inOrder := func(due *Release) string {
			if due.Message.Topic != strconv.Itoa(next) {
				t.Fatalf("got message %s, want %d", due.Message.Topic, next)
			}
			next, mostSegments = next-1, max(mostSegments, r.countDelayedSegments())
			return ""
		}
		if r.releaseFor(5*time.Second, inOrder); next < 490 || next > 550 {
			t.Errorf("%d messages were released in 5 s at 100 a second", len(delays)-1-next)
		}
		if r.releaseFor(6*time.Second, inOrder); next != -1 || mostSegments > 70*(topLevel+1) {
			t.Errorf("%d messages are left, and there were %d segments", next+1, mostSegments)
		}
	})
}

func TestOnlyTheFirstBlockedMessageIsTriedAgain(t *testing.T) {
	withRig(t, func(r *rig) {
		r.delay(0, make([]time.Duration, 1000)...)
		attempts := 0
		r.releaseFor(10*time.Second, func(*Release) string {
			attempts++
			return "a full group"
		})
		if limit := 1000 + int(10*time.Second/linePoll); attempts > limit || r.wheel.measure((*segment).isBlocked).count != 1000 {
			t.Errorf("%d attempts, want at most %d; %+v are blocked", attempts, limit, r.wheel.measure((*segment).isBlocked))
		}
		if r.releaseFor(time.Second, func(*Release) string { return "" }); r.CountDelayed() != 0 {
			t.Errorf("%d messages still wait", r.CountDelayed())
		}
	})
}

func TestDelayedMessagesAreListedByTimeAndDeletedByID(t *testing.T) {
	withRig(t, func(r *rig) {
		r.delay(0, spreadDelays("random", 500, time.Hour)...)
		r.delay(500, make([]time.Duration, 100)...)
		var all []groupinfo.Delayed
		for from := ""; ; {
			page, err := r.wheel.ListDelayed(r.t.Context(), groupinfo.DelayedSelection{}, from, 71, 0)
			r.must(err)
			all = append(all, page[:min(len(page), 70)]...)
			if len(page) <= 70 {
				break
			}
			from = page[70].ID
		}
		if len(all) != 600 || !slices.IsSortedFunc(all, func(a, b groupinfo.Delayed) int { return a.Due.Compare(b.Due) }) {
			t.Fatalf("the pages have %d messages, or are not sorted", len(all))
		}
		r.releaseFor(5*time.Minute, func(*Release) string { return "a full group" }) // moves the first messages
		for _, i := range []int{0, 150, 599} {
			for _, isDryRun := range []bool{true, false} {
				if n, err := r.wheel.DeleteDelayed(r.t.Context(), groupinfo.DelayedSelection{ID: all[i].ID}, isDryRun); n != 1 || err != nil {
					t.Errorf("deleting message %d: %d, %v", i, n, err)
				}
			}
		}
		if n, err := r.wheel.DeleteDelayed(r.t.Context(), groupinfo.DelayedSelection{Topic: "#", Mountpoint: "other"}, false); n != 0 || err != nil {
			t.Errorf("deleting in another mountpoint: %d, %v", n, err)
		}
		if n, err := r.wheel.DeleteDelayed(r.t.Context(), groupinfo.DelayedSelection{}, false); n != 597 || err != nil || r.CountDelayed() != 0 {
			t.Errorf("deleting the rest: %d, %v", n, err)
		}
	})
}

func TestDeletedMessageCannotBeTaken(t *testing.T) {
	withRig(t, func(r *rig) {
		r.delay(0, 0)
		time.Sleep(time.Second)
		var deleted int
		var deleteErr, takeErr error
		r.wheel.ReleaseDue(func(due *Release) string {
			deleted, deleteErr = r.wheel.DeleteDelayed(r.t.Context(), groupinfo.DelayedSelection{}, false)
			r.cfg.Txns.Do(func(tx *txn.Tx) { takeErr = due.Take(tx) })
			return "none"
		})
		if deleted != 1 || deleteErr != nil || takeErr == nil || r.CountDelayed() != 0 {
			t.Errorf("deleted %d (%v), and Take returned %v", deleted, deleteErr, takeErr)
		}
	})
}

// The names of segments are stored.
func TestBucketID(t *testing.T) {
	b, id := bucketOf(1_800_000_001_234_567, 1), ticket.ID{Run: 0xab1, Time: 0x10}
	const want = "0006651728988000" + "4" + "00000000000010" + "ab1"
	if got := b.formatID(id); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, run := parseBucket(want); got != b || run != id.Run {
		t.Errorf("parsed %+v and %x", got, run)
	}
}
