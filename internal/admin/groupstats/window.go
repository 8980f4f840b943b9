package groupstats

import (
	"fmt"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// getsSingleJobs reports whether a member is a QoS 2 worker with a window of 1.
func getsSingleJobs(m groupinfo.MemberReport) bool { return m.Online && m.QoS == 2 && m.Window == 1 }

// judgeWindow names the limit that keeps a member below the fixed window of its group.
func judgeWindow(g *pb.Group) *pb.GroupFinding {
	if len(g.GetLimitedMembers()) == 0 {
		return nil
	}
	m := g.GetLimitedMembers()[0]
	cause, help, held := "the setting "+m.GetWindowLimit(), "Raise that setting, and reconnect the worker.", m.GetWindow()
	switch groupinfo.WindowLimit(m.GetWindowLimit()) {
	case groupinfo.LimitBytes:
		cause, held = "the setting max_inflight_bytes or max_online_bytes", m.GetInFlight()
	case groupinfo.LimitReceiveMaximum:
		cause, help = "its Receive Maximum", "Raise the Receive Maximum in the worker's program."
	case groupinfo.LimitPlugin:
		cause, help = "the max_inflight_messages that a plugin has set for it", "Raise that value in the plugin, and reconnect the worker."
	case groupinfo.LimitConcurrency:
		cause, help = "its concurrency", "Raise the concurrency in the worker's program."
	case groupinfo.LimitInflightMessages, groupinfo.LimitReceiveMaxClient:
	}
	return &pb.GroupFinding{
		Kind: "window_limited", Help: help,
		Text: fmt.Sprintf("The group has window=%d, but the member %.200q gets only %s at a time, because of %s.",
			g.GetSettings().GetWindow(), m.GetClientId(), human.Count(held, "job"), cause),
	}
}

// addCapacityAdvice extends the advice for a backlog that workers do not keep up with. The broker cannot tell whether a QoS 2 worker
// with a window of 1 is slow, or is waiting for more jobs.
func addCapacityAdvice(f *pb.GroupFinding, g *pb.Group) *pb.GroupFinding {
	switch {
	case isSink(g) && f.GetHelp() != "":
		f.Steps = []*pb.Step{newStep(remedy.SetSink, g, "parallel", "")}
	case g.GetSingleJobMembers() > 0 && isServed(g) && !isSink(g) && !failsEveryAttempt(g):
		f.Help = strings.TrimSpace(f.GetHelp() + fmt.Sprintf(" The group sends one job at a time to %s. If workers acknowledge in batches or work in "+
			"parallel, set window=N, where N is the number of jobs that each should hold.",
			human.Count(g.GetSingleJobMembers(), "QoS 2 worker")))
		f.Steps = []*pb.Step{newStep(chooseChange(g), g, "window", "")}
	}
	return f
}
