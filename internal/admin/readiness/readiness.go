// Package readiness decides whether a node is ready, whether a cluster is healthy, and whether a node can be stopped.
package readiness

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

const (
	// PollInterval is the time between two checks of the cluster.
	PollInterval = 200 * time.Millisecond
	// AnswerTime is how long a member whose link is up may take to report its state. It gets at most half of the caller's time.
	AnswerTime = 3 * time.Second
	// lastCheckTime is reserved before the deadline of a call. With less time, slow nodes would appear to be down.
	lastCheckTime = 2 * AnswerTime
)

// Fetch returns the current state of the cluster.
type Fetch func(context.Context) (*pb.ShowClusterResponse, error)

// WaitForCluster implements the call of that name.
func WaitForCluster(ctx context.Context, fetch Fetch, req *pb.WaitForClusterRequest) (*pb.WaitForClusterResponse, error) {
	view, problem, err := poll(ctx, fetch, req.GetMaxWait().AsDuration(), func(view *pb.ShowClusterResponse) string {
		if n := len(view.GetMembers()); int64(n) < int64(req.GetMembers()) {
			return fmt.Sprintf("the cluster has only %d of %d nodes", n, req.GetMembers())
		}
		// A script that was written for the data nodes keeps working while a witness is down.
		countsDataNodes := req.GetMembers() > 1 && int64(req.GetMembers()) <= int64(len(ListDataNodes(view)))
		return findProblemsExcept(view, func(m *pb.Member) bool { return countsDataNodes && isDownWitness(m) })
	})
	if err != nil {
		return nil, err
	}
	resp := &pb.WaitForClusterResponse{Healthy: problem == "", Problem: problem, Members: uint32(len(view.GetMembers())), Node: view.GetNode()}
	if !resp.GetHealthy() {
		return resp, nil
	}
	resp.Warnings = ListWarnings(view)
	for _, m := range view.GetMembers() {
		if isDownWitness(m) {
			resp.Warnings = append(resp.Warnings, "the witness "+m.GetNode()+" is down")
		}
	}
	return resp, nil
}

// poll fetches the state of the cluster until check finds no problem or maxWait has passed, and returns the last outcome.
// It stops early enough for that outcome to reach the caller before the deadline of ctx.
func poll(ctx context.Context, fetch Fetch, maxWait time.Duration, check func(*pb.ShowClusterResponse) string) (*pb.ShowClusterResponse, string, error) {
	for end := time.Now().Add(min(maxWait, TimeForChecks(ctx))); ; {
		view, err := fetch(ctx)
		if err != nil {
			return nil, "", err
		}
		problem, left := check(view), time.Until(end)
		if problem == "" || left <= 0 {
			return view, problem, nil
		}
		if !cadence.Pause(ctx, min(PollInterval, left)) {
			return nil, "", ctx.Err()
		}
	}
}

// TimeForChecks returns for how long a check can still begin without being hurried by the deadline of ctx.
func TimeForChecks(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return math.MaxInt64
	}
	left := time.Until(deadline)
	return left - min(left/2, lastCheckTime)
}

// maxVoters is the number of members that vote in a large cluster. Further members are non-voters by design.
const maxVoters = 5

// FindProblems returns why the cluster is not healthy, or "".
func FindProblems(resp *pb.ShowClusterResponse) string {
	return findProblemsExcept(resp, func(*pb.Member) bool { return false })
}

func findProblemsExcept(resp *pb.ShowClusterResponse, isExcused func(*pb.Member) bool) string {
	if slices.ContainsFunc(resp.GetParted(), func(p *pb.PartedNode) bool { return p.GetNode() == resp.GetNode() }) {
		return "a forced recovery removed " + resp.GetNode()
	}
	if !resp.GetHasQuorum() {
		return resp.GetNode() + " cannot reach a majority of the nodes"
	}
	voters := len(listVoters(resp))
	var away []string
	for _, m := range resp.GetMembers() {
		switch {
		case isExcused(m):
		case !m.GetRunning():
			away = append(away, m.GetNode()+" is down")
		case m.Ready != nil && !m.GetReady():
			away = append(away, m.GetNode()+" "+describeUnready(m))
		case m.GetCordoned():
			away = append(away, m.GetNode()+" is cordoned and accepts no new clients")
		case m.GetDiverged():
			away = append(away, m.GetNode()+" has diverged")
		case m.GetRole() == pb.MemberRole_MEMBER_ROLE_NON_VOTER && voters < maxVoters:
			away = append(away, m.GetNode()+" is not a voter yet")
		case len(m.GetUnreachableWitnesses()) > 0:
			away = append(away, describeWitnessLinks(m))
		}
	}
	return strings.Join(away, ", ")
}

func describeUnready(m *pb.Member) string {
	if m.GetWitness() {
		return "is not ready to vote"
	}
	return "is not ready for clients"
}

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
