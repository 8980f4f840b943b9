package membership

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

// electionPoll is the interval between two checks for a leader, or for the effect of a change of the membership.
const electionPoll = 50 * time.Millisecond

// changeMembers calls change, which needs a leader, and repeats it with the next leader if the current one
// has failed, until ctx ends.
func changeMembers(ctx context.Context, n *local.Node, change func() error) error {
	for {
		if err := change(); !errors.Is(err, meta.ErrNoQuorum) {
			return err
		}
		if !awaitLeader(ctx, n) || !cadence.Sleep(ctx, electionPoll) {
			return local.ErrNoLeader
		}
	}
}

// awaitLeader waits for a leader. It returns false when ctx ends, or when this node does not reach
// a majority of the voters, so that there can be no leader.
func awaitLeader(ctx context.Context, n *local.Node) bool {
	for {
		st := n.Meta.Status()
		if st.Quorum {
			return true
		}
		if !n.HasMajority(st.Voters, n.Port.IsUp) || !cadence.Sleep(ctx, electionPoll) {
			return false
		}
	}
}
