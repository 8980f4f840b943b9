package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const (
	// retiredInterval is the time between two looks at the retired groups.
	retiredInterval = 2 * time.Second
	// finishedInterval separates the two counts that must find a group empty. A single count can miss a job that is passing
	// between nodes, or a worker that is reconnecting.
	finishedInterval = time.Minute
	// forwardTime limits one move, so that a full group does not hold up the others.
	forwardTime = time.Minute
)

// retiredGroup is this node's progress with one retired declaration.
type retiredGroup struct {
	// stranded is the number of jobs that did not match the new topic at the last move.
	stranded int64
	// countedAt is the time of the last count on all nodes, and wasFinished is its result.
	countedAt   time.Time
	wasFinished bool
}

// TendRetiredGroups moves this node's jobs to the new topics of their groups, and deletes the declarations of retired groups that
// have nothing left. It runs until ctx ends, and repeats each step that fails.
func (s *Server) TendRetiredGroups(ctx context.Context) {
	v := groupService{s: s}
	var known map[groupinfo.Declaration]retiredGroup
	for cadence.Sleep(ctx, retiredInterval) {
		current := map[groupinfo.Declaration]retiredGroup{}
		for _, d := range s.cfg.Declarations.ListKnown() {
			if !d.IsRetired() {
				continue
			}
			g := known[*d]
			if err := cmp.Or(v.forwardOwnJobs(ctx, d, &g), v.deleteIfFinished(ctx, d, &g)); err != nil {
				s.cfg.Logger.DebugContext(ctx, "a retired group could not be emptied or deleted yet", "group", d.Key.String(), "error", err)
			}
			current[*d] = g
		}
		known = current
	}
}

func (v groupService) forwardOwnJobs(ctx context.Context, d *groupinfo.Declaration, g *retiredGroup) error {
	to, ok := d.Successor()
	if !ok || !v.s.cfg.Declarations.Find(to).IsActive() || groupstats.CountBacklog(v.readOwnFigures(d.Key)) == g.stranded {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTime)
	defer cancel()
	n, err := v.s.cfg.Groups.Move(ctx, d.Key, to, time.Time{})
	g.stranded = int64(n.Skipped)
	return err
}

func (v groupService) deleteIfFinished(ctx context.Context, d *groupinfo.Declaration, g *retiredGroup) error {
	if time.Since(g.countedAt) < finishedInterval {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, v.s.cfg.CallTimeout)
	defer cancel()
	figures, failures, err := v.readFigures(ctx, d.Key)
	isFinished := groupstats.IsFinished(figures) && len(failures) == 0 && v.s.areAllReady(ctx)
	isConfirmed := isFinished && g.wasFinished
	g.countedAt, g.wasFinished = time.Now(), isFinished
	if !isConfirmed {
		return err
	}
	return v.s.cfg.Declarations.DeleteRetired(ctx, d)
}

// areAllReady reports whether every node is ready. One that is still fetching or restoring its store does not count all its jobs.
func (s *Server) areAllReady(ctx context.Context) bool {
	answers, err := askNodes(ctx, s, allDataNodes(), &pb.GetNodeStatusRequest{}, nodeService{s: s}.GetNodeStatus)
	nodes, failures := fanout.Split(answers)
	return err == nil && failures == nil && !slices.ContainsFunc(nodes, func(n *pb.GetNodeStatusResponse) bool { return !n.GetReady() })
}
