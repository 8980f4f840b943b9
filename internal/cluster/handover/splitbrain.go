package handover

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A session has had a split brain if some owner may have served the client without the complete state of another. The metadata shows
// that only as long as it lists their tenures, so the owner records it in the queue before it merges a page, serves the client or
// removes a tenure. A page from a replica that may be outdated says so itself.

// recordSplitBrain reports whether the metadata shows a split brain, and if so records it in the queue.
func (r *Receiver) recordSplitBrain(id message.SessionID) (hadSplitBrain bool) {
	s, ok := r.cfg.Metadata.Session(id)
	if !ok {
		return false
	}
	isBroken := func(tenure state.Source) bool { return !isContinued(s, tenure) }
	if !slices.ContainsFunc(s.Sources, isBroken) && !r.cfg.Failover.HadSplitBrain(id) {
		return false
	}
	r.cfg.Queues.RecordSplitBrain(id)
	return true
}

// isContinued reports whether the later owners of a session have known of a tenure, and have waited for its queue or its replica.
func isContinued(s *state.Session, tenure state.Source) bool {
	isInLog := tenure.Epoch.Cluster == s.Epoch.Cluster && (tenure.Since != 0 || tenure.Until != 0)
	wasSkipped := !tenure.Copied && tenure.UpperHalf != s.UpperHalf // see choosePacketIDs
	return isInLog && !wasSkipped
}
