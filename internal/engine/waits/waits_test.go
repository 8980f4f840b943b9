package waits

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestListHasOneWaitForEachKindAndNode(t *testing.T) {
	a, b, soon := groupinfo.Key{Name: "a"}, groupinfo.Key{Name: "b"}, time.Unix(100, 0)
	var got List
	for _, w := range []Wait{
		{Kind: TopicGrant, For: 2, Count: 1, Groups: map[groupinfo.Key]int64{a: 1}},
		{Kind: MessageOrder, For: 2, Count: 1, Until: soon},
		{Kind: TopicGrant, For: 2, Count: 2, Groups: map[groupinfo.Key]int64{b: 2}},
		{Kind: MessageOrder, For: 2, Count: 4, Until: soon.Add(time.Second)},
		{Kind: MessageOrder, For: 3, Count: 1, Until: soon},
		{Kind: Spool, For: 2},
	} {
		got.Add(w)
	}
	want := List{
		{Kind: TopicGrant, For: 2, Count: 3, Groups: map[groupinfo.Key]int64{a: 1, b: 2}},
		{Kind: MessageOrder, For: 2, Count: 5, Until: soon.Add(time.Second)},
		{Kind: MessageOrder, For: 3, Count: 1, Until: soon},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
