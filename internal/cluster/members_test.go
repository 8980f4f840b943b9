package cluster

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// A member counts as unlinked since its link went down or, without an earlier link, since it was
// up in the metadata; the start of this node is irrelevant.
func TestUnlinkedSince(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(1000+s), 0) }
	m, link, up := &state.Member{ID: 2, Up: true, Incarnation: 1}, membership.LinkState{}, map[incarnation]time.Time{}
	check := func(now, want int) {
		t.Helper()
		up = recordUp(up, []*state.Member{m}, at(now))
		if since := unlinkedSince(link, up[incarnation{m.ID, m.Incarnation}]); want == 0 != since.IsZero() || want != 0 && !since.Equal(at(want)) {
			t.Errorf("since %v, want %v", since, at(want))
		}
	}
	check(10, 10) // it has just been admitted
	check(11, 10)
	link = membership.LinkState{IsUp: true, Since: at(12)}
	check(13, 0)
	link = membership.LinkState{Since: at(20)}
	check(21, 20)
	m.Up = false // declared down
	check(30, 20)
	m = &state.Member{ID: 2, Up: true, Incarnation: 2}
	check(40, 40) // back; the link follows
}
