package meta

import (
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// maxCommand bounds the encoding of one command. Raft's log cannot read entries above 64 MiB, the
// cluster port accepts no larger message, and a follower must receive one within the ten seconds of
// Raft's transport.
const maxCommand = 32 << 20

// MaxRetainedSize is the highest message.Message.Size that can always be retained.
const MaxRetainedSize = maxCommand - 4<<10

// maxProvision replaces maxCommand for an operator's file, which must be applied in one step. It is
// just above the highest value of admin.max_change_size.
const maxProvision = 61 << 20

// checkSize refuses a command whose encoding of n bytes is too large for the log and the transport.
func checkSize(c *metapb.Command, n int) error {
	limit := maxCommand
	if c.GetProvision() != nil {
		limit = maxProvision
	}
	if n > limit {
		return fmt.Errorf("size %d exceeds the limit of %d bytes: %w", n, limit, ErrTooLarge)
	}
	return nil
}

// countPart returns how many items from the front of a list fit into one command with filters of a client,
// which may have any number of them. All other commands wait on every member while it is applied.
func countPart[T any](list []T, filter func(T) string) int {
	n, bytes := 0, 0
	for n < min(len(list), state.MaxFilters) {
		bytes += len(filter(list[n]))
		if n > 0 && bytes > maxBatchBytes {
			break
		}
		n++
	}
	return n
}

func filterOf(s message.Subscription) string { return s.Filter }

// removeExcessSubs removes subscriptions of a session that is about to end, in parts, until the
// last command has few enough to remove. It does nothing if e is neither zero nor the epoch of the
// session. Errors are only logged, because the last command reports its own.
func (s *Store) removeExcessSubs(ctx context.Context, id message.SessionID, e message.Epoch, o Options) {
	s.mu.RLock()
	st := s.activeState()
	cur, ok := st.Session(id)
	var filters []string
	isMeant := ok && (e.IsZero() || cur.HasEpoch(e))
	if isMeant && st.HasMoreSubscriptions(id, state.MaxFilters) {
		for _, sub := range st.Subscriptions(id)[state.MaxFilters:] {
			filters = append(filters, sub.Filter)
		}
	}
	s.mu.RUnlock()
	if len(filters) == 0 {
		return
	}
	if _, _, err := s.Unsubscribe(ctx, id, cur.Epoch, filters, o); err != nil {
		s.log.Debug("could not remove the subscriptions of a session that is ending", "client", id.String(), "error", err)
	}
}
