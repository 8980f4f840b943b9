package groupstats

import (
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
)

// pauseSeconds is the time for which the backlog of a paused group may grow before that is a problem. The alert GroupStaysPaused has it too.
const pauseSeconds = 15 * 60

// pause describes the backlog of a paused group on this node. It is zero for another group.
type pause struct {
	// growth is the number of jobs that have arrived during the pause and are still there.
	growth int64
	// growsSince is zero while growth is 0.
	growsSince time.Time
}

// followPause continues the pause of the last sample. The jobs in the first sample after the start were loaded from disk, and those of a
// takeover were not accepted here, so neither are growth. The caller has locked m.mu.
func (m *Monitor) followPause(g *group, now time.Time) pause {
	if g.declaration == nil || !g.declaration.Paused || m.samples == 0 {
		return pause{}
	}
	last := m.findLastSample(g)
	change := min(g.countBacklog()-last.backlog, int64(increase(last.Accepted, g.Own.Accepted)))
	p := pause{growth: last.pause.growth + change, growsSince: last.pause.growsSince}
	if p.growth <= 0 {
		return pause{}
	}
	if p.growsSince.IsZero() {
		p.growsSince = now
	}
	return p
}

func judgePause(g *pb.Group) *pb.GroupFinding {
	if !g.GetSettings().GetPaused() {
		return nil
	}
	f := &pb.GroupFinding{Kind: "paused", Text: "The group is paused.", Help: "It accepts jobs, but sends none until you resume it."}
	if g.GetPausedGrowthSeconds() >= pauseSeconds {
		f.IsProblem = true
		f.Text = fmt.Sprintf("The group is still paused, and its backlog has grown by %s in the last %s.",
			human.Count(g.GetPausedGrowth(), "job"), FormatSeconds(g.GetPausedGrowthSeconds()))
	}
	return recommend(f, newStep(remedy.ResumeGroup, g))
}
