package meta

import (
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestMemberThatIsHeardCountsForAnElection(t *testing.T) {
	voters := []message.NodeID{1, 2, 3}
	for _, link := range []linkState{lost, ended} {
		for _, isHeard := range []bool{false, true} {
			s := &Store{cfg: Config{NodeID: 1, IsHeard: func(id message.NodeID) bool { return isHeard && id == 2 }}}
			s.links.members = map[message.NodeID]linkState{2: link, 3: ended}
			if got := s.checkElectable(voters, time.Now()); got != isHeard {
				t.Errorf("link state %d, heard %t: electable is %t", link, isHeard, got)
			}
		}
	}
}
