package groupstats

import (
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// This file has the findings about jobs that wait for another node.

// KindWaitsForNode is the kind of all those findings except KindHeld.
const KindWaitsForNode = "waits_for_node"

// addWaits gives each group its part of this node's waits.
func (m *Monitor) addWaits(groups []*group) {
	if m.cfg.ListWaits == nil {
		return
	}
	list := m.cfg.ListWaits()
	for _, g := range groups {
		g.waits = waitreport.DescribeForGroup(m.cfg.Node, list, g.Key)
	}
}

// judgeWaits returns a finding for each wait of a group.
func judgeWaits(g *pb.Group) (problems, remarks []*pb.GroupFinding) {
	for _, p := range g.GetPartitions() {
		for _, w := range slices.Concat(deriveHeldWait(g, p), p.GetWaits()) {
			f := &pb.GroupFinding{Kind: KindWaitsForNode, IsProblem: w.GetIsProblem(), Text: w.GetText(), Help: w.GetHelp(), Command: w.GetCommand()}
			f.Steps = waitreport.ListSteps(p.GetNode(), w)
			if isHeldWork(w) {
				f.Kind = KindHeld
			}
			if f.GetIsProblem() {
				problems = append(problems, f)
			} else {
				remarks = append(remarks, f)
			}
		}
	}
	return problems, remarks
}

// waitsForNode reports whether a partition has stopped some jobs because of another node.
func waitsForNode(p *pb.GroupPartition) bool {
	return p.GetHeld() > 0 || slices.ContainsFunc(p.GetWaits(), (*pb.Wait).GetIsProblem)
}

// CountHeldBeyondBacklog returns the number of jobs that wait for another node if that exceeds the backlog, and otherwise 0. The backlog lacks the jobs
// of a node that does not answer.
func CountHeldBeyondBacklog(g *pb.Group) (held int64) {
	for _, p := range g.GetPartitions() {
		for _, w := range p.GetWaits() {
			if w.GetIsProblem() && (isHeldWork(w) || w.GetKind() == string(waits.Takeover)) {
				held += w.GetCount()
			}
		}
	}
	if held <= CountBacklog(g) {
		return 0
	}
	return held
}

func isHeldWork(w *pb.Wait) bool { return w.GetKind() == string(waits.HeldWork) }

// deriveHeldWait describes the held jobs of a node that reports no wait for them, because it is still starting.
func deriveHeldWait(g *pb.Group, p *pb.GroupPartition) []*pb.Wait {
	if p.GetHeld() == 0 || slices.ContainsFunc(p.GetWaits(), isHeldWork) {
		return nil
	}
	w := waits.Wait{Kind: waits.HeldWork, Name: p.GetHeldFor(), Obstacle: waits.NodeIsNeeded}
	if p.HeldSeconds != nil {
		w.Until, w.Obstacle = time.Now().Add(time.Duration(p.GetHeldSeconds()*float64(time.Second))), waits.NoObstacle
	}
	w.AddGroup(groupspec.KeyOf(g), p.GetHeld())
	return waitreport.DescribeForGroup(p.GetNode(), waits.List{w}, groupspec.KeyOf(g))
}
