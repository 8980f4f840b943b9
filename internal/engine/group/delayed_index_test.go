package group

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// messageCounter counts the messages that are read from a store.
type messageCounter struct {
	Store
	messages int
}

func (c *messageCounter) ReadQueue(name message.SessionID, from uint64, limit int) ([]msgstore.Stored, error) {
	page, err := c.Store.ReadQueue(name, from, limit)
	c.messages += len(page)
	return page, err
}

// delayClosely stores messages that are due within one minute, in random order.
func (r *rig) delayClosely(first, count int, earliest time.Duration) {
	delays := spreadDelays("random", count, time.Minute)
	for i := range delays {
		delays[i] += earliest
	}
	r.delay(first, delays...)
}

// expectListing lists all delayed messages in pages of 50, and calls between with the number of each page that another one follows.
func (r *rig) expectListing(want int, between func(page int)) {
	r.t.Helper()
	const size = 50
	var ids []string
	for n, from := 1, ""; ; n++ {
		page, err := r.wheel.ListDelayed(r.t.Context(), groupinfo.DelayedSelection{}, from, size+1, 0)
		r.must(err)
		for _, row := range page[:min(len(page), size)] {
			ids = append(ids, row.ID)
		}
		if len(page) <= size {
			break
		}
		from = page[size].ID
		between(n)
	}
	if len(ids) != want || !slices.IsSorted(ids) || len(slices.Compact(ids)) != want {
		r.t.Errorf("got %d rows, want %d different ones in order", len(ids), want)
	}
}

func TestListingReadsEachDelayedMessageAFewTimes(t *testing.T) {
	withRig(t, func(r *rig) {
		reads := &messageCounter{Store: r.store}
		r.cfg.Txns.Do(func(*txn.Tx) { r.cfg.Store = reads })
		r.delayClosely(0, 2000, 24*time.Hour)
		r.expectListing(2000, func(int) {})
		time.Sleep(listingLifetime + time.Second)
		r.cfg.Txns.Do(func(*txn.Tx) {
			if reads.messages < 2000 || reads.messages > 4*2000 || len(r.wheel.indexes) > 0 {
				t.Errorf("listing 2,000 messages has read %d, and left %d indexes", reads.messages, len(r.wheel.indexes))
			}
		})
	})
}

func TestListingFollowsChangesBetweenItsPages(t *testing.T) {
	withRig(t, func(r *rig) {
		r.delayClosely(0, 1000, 270*time.Second)
		r.expectListing(1309, func(page int) {
			switch page {
			case 2:
				r.delayClosely(1000, 300, 300*time.Second)
			case 3:
				r.delayClosely(1300, 10, 300*time.Second)
				_, err := r.wheel.DeleteDelayed(r.t.Context(), groupinfo.DelayedSelection{Topic: "1000"}, false)
				r.must(err)
			default: // the spans are split, and the messages finally become blocked
				r.releaseFor(20*time.Second, func(*Release) string { return "a full group" })
			}
		})
	})
}

func TestIndexesOfAListingKeepToTheBudget(t *testing.T) {
	withRig(t, func(r *rig) {
		r.budget = budget.New(300 << 10) // for 600 places
		r.restart()
		r.delayClosely(0, 1000, 24*time.Hour)
		r.expectListing(1000, func(page int) {
			r.cfg.Txns.Do(func(*txn.Tx) {
				if free := r.wheel.countFreePlaces(); page > 1 && (free < 0 || free >= disklist.PageSize) {
					t.Errorf("%d places are free after page %d", free, page)
				}
			})
		})
	})
}
