package group

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// searchedPages is the number of pages for which a node is asked, while another node supplies their rows.
const searchedPages = 20

// listRarePayloads returns payloads of which three have the topic "rare".
func listRarePayloads(count int) (all, rare []string) {
	all = numbered("usual:", count)
	for _, i := range []int{0, count / 2, count/2 + 2} {
		all[i] = fmt.Sprint("rare:", i)
		rare = append(rare, all[i])
	}
	return all, rare
}

// countEntries must be called before the node has segments.
func countEntries(n *node) *entryCounter {
	store := &entryCounter{Store: n.store}
	n.cfg.Txns.Do(func(*txn.Tx) { n.cfg.Store = store })
	return store
}

// expectOneSearch repeats the first page of a filtered listing, and then adds a message that the listing must find.
func expectOneSearch(n *node, store *entryCounter, stored int, want []string, add func(payload string), list func() []string) {
	n.t.Helper()
	store.entries.Store(0)
	for range searchedPages {
		expectEqual(n.t, "the selected messages", list(), want)
	}
	if read := store.entries.Load(); read < int64(stored)/2 || read > 3*int64(stored) { // a page is listed before it is read
		n.t.Errorf("%d pages have read %d entries of %d", searchedPages, read, stored)
	}
	add("rare:new")
	expectEqual(n.t, "the selected messages after an arrival", list(), append(want, "rare:new"))
	time.Sleep(listingLifetime + time.Second)
	n.cfg.Txns.Do(func(*txn.Tx) { expectEqual(n.t, "remembered listings", len(n.searches), 0) })
}

func TestFilteredHistoryIsSearchedOnce(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		store := countEntries(a)
		c.declareHistory(time.Hour, 0)
		all, rare := listRarePayloads(3000)
		a.record(all...)
		awaitTicks(2)
		expectOneSearch(a, store, len(all), rare, func(payload string) { a.record(payload) }, func() (found []string) {
			a.must(a.ReadHistory(t.Context(), historyKey, groupinfo.Period{}, "rare", "", func(m groupinfo.HistoryMessage) bool {
				if m.Message.Topic == "rare" {
					found = append(found, string(m.Message.Payload))
				}
				return true
			}))
			return found
		})
		expectEqual(t, "messages without a filter", len(a.listHistory(groupinfo.Period{}, "")), len(all)+1)
	})
}

func TestFilteredDeadLettersAreSearchedOnce(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		store := countEntries(a)
		a.set(func(c *conditions) { c.MaxDeadLetters = 10_000 })
		w := a.join("w", durable2)
		bury := func(payloads ...string) {
			a.publish(payloads...)
			w.answerAll(w.reject)
			awaitTicks(2)
		}
		all, rare := listRarePayloads(2000)
		bury(all...)
		selection := groupinfo.Selection{Topic: "rare"}
		expectOneSearch(a, store, len(all), rare, func(payload string) { bury(payload) }, func() (found []string) {
			a.must(a.DeadLetters(workKey, selection, "", func(d groupinfo.DeadLetter) bool {
				if selection.Matches(&d) {
					found = append(found, string(d.Message.Payload))
				}
				return true
			}))
			return found
		})
	})
}

func TestFilteredDelayedMessagesAreSearchedOnce(t *testing.T) {
	withRig(t, func(r *rig) {
		reads := &messageCounter{Store: r.store}
		r.cfg.Txns.Do(func(*txn.Tx) { r.cfg.Store = reads })
		r.delayClosely(0, 2000, 24*time.Hour)
		from := groupinfo.FormatDelayedID(1, message.ID{})
		for i := range searchedPages {
			topic := []string{"7", "1999"}[i%2] // two listings take turns
			page, err := r.wheel.ListDelayed(t.Context(), groupinfo.DelayedSelection{Topic: topic}, from, 50, 0)
			if err != nil || len(page) != 1 || page[0].Message.Topic != topic {
				t.Fatalf("page %d has %+v, and the error %v", i, page, err)
			}
		}
		r.cfg.Txns.Do(func(*txn.Tx) {
			if reads.messages < 2000 || reads.messages > 4*2000 {
				t.Errorf("%d pages have read %d of 2,000 messages", searchedPages, reads.messages)
			}
		})
	})
}

func TestOnlyRecentListingsAreRemembered(t *testing.T) {
	withRig(t, func(r *rig) {
		for i := range 3 * maxListings {
			time.Sleep(time.Millisecond)
			r.cfg.Txns.Do(func(*txn.Tx) {
				r.searches.renew(r.cfg.Txns, "busy")
				if r.searches.renew(r.cfg.Txns, i); len(r.searches) > maxListings || r.searches["busy"] == nil {
					t.Errorf("after listing %d, the node remembers %v", i, r.searches)
				}
			})
		}
	})
}

// rosterCounter counts the lookups of rosters. A report makes two for each group that it describes.
type rosterCounter struct {
	Cluster
	lookups, walks atomic.Int64
}

func (c *rosterCounter) EachRoster(yield func(Key, Roster) bool) {
	c.walks.Add(1)
	c.Cluster.EachRoster(yield)
}

func (c *rosterCounter) FindRoster(k Key) Roster {
	c.lookups.Add(1)
	return c.Cluster.FindRoster(k)
}

func TestReportsDescribeOnlyTheGroupsOfTheirScope(t *testing.T) {
	withNode(t, func(c *testCluster, a *node) {
		var keys []Key
		for i := range 200 {
			k := Key{Name: fmt.Sprintf("g%03d", i), Filter: "#"}
			keys = append(keys, k)
			c.declare(groupinfo.Declaration{Key: k})
			a.publishWith(func(a *Arrival) { a.Key = k }, "job")
		}
		a.stop() // its ticks also look rosters up
		rosters := &rosterCounter{Cluster: a.cfg.Cluster}
		a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.Cluster = rosters })
		isFrom50 := func(k Key) bool { return k.Compare(keys[50]) >= 0 && k != workKey }
		for name, tc := range map[string]struct {
			scope groupinfo.Scope
			want  []Key
		}{
			"one group": {groupinfo.Scope{Only: &keys[7]}, keys[7:8]},
			"no group":  {groupinfo.Scope{Only: &Key{Name: "unknown", Filter: "#"}}, nil},
			"a page":    {groupinfo.Scope{IsSelected: isFrom50, Limit: 10}, keys[50:60]},
			"last page": {groupinfo.Scope{IsSelected: isFrom50, Limit: 151}, keys[50:]},
		} {
			rosters.lookups.Store(0)
			var got []Key
			for _, r := range a.SelectReports(tc.scope) {
				got = append(got, r.Key)
				expectEqual(t, "waiting jobs", r.Waiting, 1)
			}
			slices.SortFunc(got, Key.Compare)
			expectEqual(t, name, got, tc.want)
			if n := rosters.lookups.Load(); n > 2*int64(len(tc.want))+1 {
				t.Errorf("%s: %d rosters were looked up", name, n)
			}
		}
	})
}

func TestPagesOfReportsFollowTheMembersWithoutSearchingThem(t *testing.T) {
	withNode(t, func(_ *testCluster, a *node) {
		rosters := &rosterCounter{Cluster: a.cfg.Cluster}
		a.cfg.Txns.Do(func(*txn.Tx) { a.cfg.Cluster = rosters })
		expectMembers := func(want int) {
			t.Helper()
			rosters.walks.Store(0)
			for range searchedPages {
				got := 0
				for _, r := range a.SelectReports(groupinfo.Scope{From: workKey, Limit: 10}) {
					got += len(r.Members)
				}
				expectEqual(t, "members", got, want)
			}
			if n := rosters.walks.Load(); n > 2 {
				t.Errorf("%d pages have read all rosters %d times", searchedPages, n)
			}
		}
		expectMembers(0)
		a.join("w", durable2)
		expectMembers(1)
	})
}
