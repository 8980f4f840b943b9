package readiness

import (
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Codes of the checks that some reader treats specially.
const (
	Cordoned        = "cordoned"
	ListenerStopped = "listener_stopped"
	NewDisk         = "new_disk"
	MetadataBehind  = "metadata_behind"
	Seeking         = "seeking"
)

// Check is one reason why clients may be unable to connect, publish or receive on a node.
type Check struct {
	// Code names the reason in the API and in the metric node_not_ready, so it must not change after a release.
	Code string
	// Text describes the condition, and Help tells the operator what to do.
	Text, Help string
	// Describe replaces Text and Help if they change over time. It may be nil.
	Describe func() (text, help string)
	// Fails is called for each health probe and each reading of the metrics. It must not wait for the disk or the network.
	Fails func() bool
}

// Checks decide whether a node is ready: it is if none of them fails.
type Checks []Check

// FindReasons returns the checks that fail now.
func (cs Checks) FindReasons() (reasons []*pb.NotReadyReason) {
	for _, c := range cs {
		if !c.Fails() {
			continue
		}
		if c.Describe != nil {
			c.Text, c.Help = c.Describe()
		}
		reasons = append(reasons, &pb.NotReadyReason{Code: c.Code, Text: c.Text, Help: c.Help})
	}
	return reasons
}

// RegisterMetrics adds a gauge for the node, and one for each check.
func (cs Checks) RegisterMetrics(r *metrics.Registry) {
	r.Gauge("node_ready", "The value is 1 while clients can connect, publish and receive on this node, which is when /health passes. "+
		"On a witness it is 1 while the node can vote.",
		oneWhile(func() bool { return len(cs.FindReasons()) == 0 }))
	for _, c := range cs {
		r.Gauge("node_not_ready", "The value is 1 while this node is not ready for the given reason.",
			oneWhile(c.Fails), metrics.Label{Name: "reason", Value: c.Code})
	}
}

func oneWhile(condition func() bool) func() int64 {
	return func() int64 {
		if condition() {
			return 1
		}
		return 0
	}
}

// HasReason reports whether a member is not ready for the reason with this code.
func HasReason(m *pb.Member, code string) bool {
	return slices.ContainsFunc(m.GetNotReadyReasons(), func(r *pb.NotReadyReason) bool { return r.GetCode() == code })
}

// ServesAlone reports whether the node that sent view serves all clients even without a quorum.
func ServesAlone(view *pb.ShowClusterResponse) bool {
	return slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool {
		return m.GetNode() == view.GetNode() && m.GetReady() && !m.GetCordoned() && len(m.GetAutonomy().GetObstacles()) == 0
	})
}
