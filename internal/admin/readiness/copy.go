package readiness

import (
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// ExplainStaleCopy says why the holder does not use the second copy of a member that is down, and when it will. The text has
// no final period.
func ExplainStaleCopy(m *pb.Member) string {
	holder := m.GetCopyHolder()
	reason := fmt.Sprintf("Their second copy on %s is not in use, because %s may have continued while %s was not running", holder, m.GetNode(), holder)
	if at := m.GetCopyUsableAt(); at != nil {
		return fmt.Sprintf("%s; %s takes over at %s (message_store.reassign_after), except for work that is held without a time limit",
			reason, holder, at.AsTime().UTC().Format(time.RFC3339))
	}
	return reason + "; start or remove that node"
}
