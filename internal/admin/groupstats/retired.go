package groupstats

import (
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// IsFinished reports whether a group is retired and has nothing left. g must be a result of Sum.
func IsFinished(g *pb.Group) bool {
	return g.GetRetired() && g.GetUnfinished()+g.GetDeadLetters()+g.GetMembers() == 0
}

func judgeRetirement(g *pb.Group) *pb.GroupFinding {
	if !g.GetRetired() {
		return nil
	}
	cause := "The group was pruned"
	if g.GetNewTopic() != "" {
		cause = fmt.Sprintf("The group now has the topic %.200q", g.GetNewTopic())
	}
	f := &pb.GroupFinding{Kind: KindRetired, IsProblem: true}
	switch {
	case CountBacklog(g) > 0:
		f.Text = cause + ", and has left a backlog of " + human.Count(CountBacklog(g), "job") + "."
		f.Help = "Give the jobs to another group, or delete them."
		f.Steps = []*pb.Step{newStep(remedy.MoveJobs, g, "to", ""), newStep(remedy.PurgeGroup, g)}
	case g.GetDeadLetters() > 0:
		f.Text = cause + ", and has left " + human.Count(g.GetDeadLetters(), "dead letter") + "."
		f.Help = "Delete them, or replay them, so that they can move to another group. " + outcomeAdvice
		return recommendReplay(f, g, remedy.DeleteDeadLetters)
	case g.GetMembers() > 0 && g.GetNewTopic() != "":
		successor := groupinfo.Key{Name: g.GetName(), Filter: g.GetNewTopic()}
		f.Text = cause + ", but the former topic still has " + human.Count(g.GetMembers(), "member") + "."
		f.Help = fmt.Sprintf("Make the workers subscribe to %.200q, and end their former subscriptions.", successor.Subscription())
	default:
		f.Text, f.IsProblem = cause+", and ends when it has no jobs and no members.", false
	}
	return f
}
