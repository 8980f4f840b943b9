package doctor

import (
	"cmp"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// severity ranks problems by their effect on clients and messages.
type severity int

// The severities, from the least to the most severe. The last three are critical.
const (
	// noted is not a problem, but something that an operator should know. It changes no exit code.
	noted severity = iota - 1
	// minor problems may be intended, or may be the fault of one client. It is the zero value.
	minor
	// upcoming problems have no effect yet.
	upcoming
	// losing problems drop messages because of a configured limit.
	losing
	// faulty means that a part of a node does not work.
	faulty
	// unavailable means that a node does not serve clients.
	unavailable
	// outage means that the whole cluster is affected.
	outage
)

// Problem is something that an operator should look at.
type Problem struct {
	kind     finding.Kind
	severity severity
	// amount orders problems of the same severity, the largest first.
	amount int64
	Text   string
	// Help explains the remedy, and quotes no command. If it ends with a colon, it leads up to the first step.
	Help  string
	Steps []*pb.Step
	// command is set if the first step follows from a Help that does not end with a colon.
	command string
	// Group is nil unless the problem is about one.
	Group groupspec.Named
	// Manual is a section from package remedy.
	Manual string
	// downNode is set if the problem says that this node is down. awaited has the nodes for which its work waits.
	downNode string
	awaited  []string
}

func steps(list ...*pb.Step) []*pb.Step {
	return slices.DeleteFunc(list, func(s *pb.Step) bool { return s == nil })
}

// toProto returns the problem as the command line shows it.
func (p Problem) toProto() *pb.Problem {
	if strings.HasSuffix(p.Help, ":") {
		p.command = remedy.FormatCommand(p.Steps[0])
	}
	return &pb.Problem{
		Kind: string(p.kind), Check: "status", Critical: p.IsCritical(), Text: p.Text,
		Help: strings.TrimSpace(p.Help + " " + p.command), Command: p.command, Steps: p.Steps, Manual: p.Manual,
	}
}

// IsCritical reports whether clients notice the problem now, or will soon.
func (p Problem) IsCritical() bool { return p.severity >= faulty }

// IsNote reports whether the cluster counts as healthy in spite of p.
func (p Problem) IsNote() bool { return p.severity == noted }

// problemsOf lists problems, the worst first.
func problemsOf(view *pb.ShowClusterResponse, nodes []fanout.Answer[state], queues []longQueue, ofGroups ...Problem) []Problem {
	out := slices.Concat(clusterProblems(view), copyProblems(view), ofGroups)
	for _, n := range nodes {
		if n.Err != nil {
			out = append(out, Problem{
				kind: finding.NodeSilent, Manual: remedy.NodeDown, severity: upcoming, Text: n.Node + " did not report its status",
				Help: "Check the load on that node, and the network between the nodes. The error was: " + n.ErrorText(),
			})
			continue
		}
		out = append(out, n.Value.problems(n.Node)...)
		out = append(out, n.Value.findMemoryProblems(n.Node, isWitness(view, n.Node))...)
	}
	out = append(out, certificateProblems(nodes)...)
	for _, q := range queues {
		out = append(out, describeLongQueue(q, adviseOnClientQueue(q.Setting)))
	}
	slices.SortStableFunc(out, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(b.severity, a.severity), cmp.Compare(b.amount, a.amount))
	})
	return sumEqualProblems(out)
}
