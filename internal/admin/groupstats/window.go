package groupstats

import (
	"fmt"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/plural"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// getsSingleJobs reports whether a member is a QoS 2 worker with a window of 1.
func getsSingleJobs(m groupinfo.MemberReport) bool { return m.Online && m.QoS == 2 && m.Window == 1 }

// addCapacityAdvice extends the advice for a backlog that workers do not keep up with. The broker cannot tell whether a QoS 2 worker
// with a window of 1 is slow, or is waiting for more jobs.
func addCapacityAdvice(f *pb.GroupFinding, g *pb.Group) *pb.GroupFinding {
	switch {
	case isSink(g) && f.GetHelp() != "":
		f.Steps = []*pb.Step{newStep(remedy.SetSink, g, "parallel", "")}
	case g.GetSingleJobMembers() > 0 && isServed(g) && !isSink(g):
		f.Help = strings.TrimSpace(f.GetHelp() + fmt.Sprintf(" The group sends one job at a time to %s. If workers acknowledge in batches or work in "+
			"parallel, set window=N, where N is the number of jobs that each should hold. For MQTT 3 workers, max_inflight_messages must be at least N.",
			plural.Count(g.GetSingleJobMembers(), "QoS 2 worker")))
		f.Steps = []*pb.Step{newStep(chooseChange(g), g, "window", "")}
	}
	return f
}
