package admin

import (
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// describeUnreached returns a warning with the members on which a change of access has no effect yet, if there are any.
func (s *Server) describeUnreached() []string {
	view := s.cfg.Cluster.Show()
	var names []string
	for _, m := range view.GetMembers() {
		if m.GetNode() != view.GetNode() && (!m.GetRunning() || !view.GetHasQuorum()) {
			names = append(names, m.GetNode())
		}
	}
	if names == nil {
		return nil
	}
	return []string{"the change has not reached " + strings.Join(names, ", ") + "; it takes effect there when the nodes are connected again"}
}

// warnInEffect adds the warning of describeUnreached to the effect of a change.
func (s *Server) warnInEffect(e *pb.Effect) *pb.Effect {
	if !e.GetDryRun() {
		e.Warnings = append(e.Warnings, s.describeUnreached()...)
	}
	return e
}

// warnInReport is warnInEffect for a report, which may be nil.
func (s *Server) warnInReport(r *pb.ChangeReport) *pb.ChangeReport {
	if r.GetChanged() && !r.GetDryRun() {
		r.Warnings = append(r.Warnings, s.describeUnreached()...)
	}
	return r
}

// mayLackChanges reports whether a majority may be committing changes without this node.
func (s *Server) mayLackChanges() bool {
	view := s.cfg.Cluster.Show()
	return !view.GetHasQuorum() && len(view.GetMembers()) > 2
}
