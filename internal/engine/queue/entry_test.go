package queue

import (
	"testing"
	"unsafe"
)

func TestEntryFitsCacheLine(t *testing.T) {
	if size := unsafe.Sizeof(entry{}); size > 64 {
		t.Errorf("an entry has %d bytes", size)
	}
}

// A list from the pool must not hand out an entry twice, or one with the fields of its previous message.
func TestReusedEntriesAreEmptyAndDistinct(t *testing.T) {
	q := &Queue{contents: &contents{}}
	for _, burst := range []int{10, 3, 20, 1, 20} {
		used := map[*entry]bool{}
		for range burst {
			e := q.newEntry()
			if used[e] || *e != (entry{}) {
				t.Fatalf("burst of %d: entry %+v, in use: %v", burst, *e, used[e])
			}
			used[e], e.pid, e.entryOrigin = true, 7, &plainOrigin
		}
		for e := range used {
			q.freeEntry(e)
		}
		if q.trim(); q.spare != (spareEntries{}) {
			t.Fatal("an idle queue keeps entries")
		}
	}
}

func TestOriginFollowsDelivery(t *testing.T) {
	q := &Queue{contents: &contents{}}
	for _, d := range []Delivery{
		{Group: "a", Filter: "t"},
		{Group: "a", Filter: "t", SubscriptionIDs: []uint32{1}},
		{Group: "a", Filter: "t"},
		{Group: "a", Filter: "u"},
		{Group: "b", Filter: "u"},
		{},
	} {
		if o := q.originFor(&d); o.group != d.Group || o.filter != d.Filter || len(o.ids) != len(d.SubscriptionIDs) {
			t.Errorf("delivery %+v has the origin %+v", d, *o)
		}
	}
}
