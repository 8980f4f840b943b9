package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

// Survey finds the problems that show in the status of a cluster. Unlike Check, it sends no test messages and needs only the viewer
// role, so the console can repeat it. The zero value is ready for use.
type Survey struct {
	certificates cache[[]Certificate]
	longQueues   cache[[]longQueue]
}

// Findings are the result of a Survey.
type Findings struct {
	// Problems has the most severe first, and Notes what an operator should know about a healthy cluster.
	Problems, Notes []Problem
	// Histories has the metrics of each node that has answered.
	Histories map[string]*pb.MetricHistory
	// DeadLetters are those of all groups on the nodes that have answered.
	DeadLetters int64
}

// Run asks all nodes at the same time, so that a silent one delays the caller only once. The checks of the whole cluster report no
// errors, because a node that does not answer is a problem of its own.
func (s *Survey) Run(ctx context.Context, conn grpc.ClientConnInterface, view *pb.ShowClusterResponse) Findings {
	var asking sync.WaitGroup
	var ofLosses, ofRefusals, ofGroups []Problem
	var queues []longQueue
	var deadLetters int64
	asking.Go(func() { ofLosses = findEarlierLosses(ctx, conn) })
	asking.Go(func() { ofRefusals = findRefusedPublishers(ctx, conn) })
	asking.Go(func() { ofGroups, deadLetters = findGroupProblems(ctx, conn) })
	asking.Go(func() {
		queues, _ = s.longQueues.get("", longQueuesAge, func() ([]longQueue, error) { return findLongQueues(ctx, conn, view) })
	})
	nodes := fanout.AskEach(ctx, fanout.ListRunning(view), func(ctx context.Context, node string) (state, error) { return s.readState(ctx, conn, node) })
	asking.Wait()
	f := Findings{Problems: problemsOf(view, nodes, queues, slices.Concat(ofRefusals, ofLosses, ofGroups)...), Histories: map[string]*pb.MetricHistory{}}
	f.DeadLetters = deadLetters
	if i := slices.IndexFunc(f.Problems, Problem.IsNote); i >= 0 {
		f.Problems, f.Notes = f.Problems[:i], f.Problems[i:]
	}
	for _, n := range nodes {
		if n.Err == nil {
			f.Histories[n.Node] = n.Value.History
		}
	}
	return f
}

// cache keeps answers of nodes that are expensive to get.
type cache[T any] struct {
	mu   sync.Mutex // guards kept
	kept map[string]cached[T]
}

type cached[T any] struct {
	value T
	until time.Time
}

// get returns the cached answer of a node, or calls ask and caches its answer for a time. Errors
// are not cached.
func (c *cache[T]) get(node string, keep time.Duration, ask func() (T, error)) (T, error) {
	c.mu.Lock()
	k, ok := c.kept[node]
	c.mu.Unlock()
	if ok && time.Now().Before(k.until) {
		return k.value, nil
	}
	v, err := ask()
	if err != nil {
		return v, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept == nil {
		c.kept = map[string]cached[T]{}
	}
	c.kept[node] = cached[T]{v, time.Now().Add(keep)}
	return v, nil
}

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
