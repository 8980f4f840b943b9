package console

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// ListProblems returns the problems that the overview page would show for this state of the cluster, the most severe first.
// The minor ones may be intended, or may be the fault of one client. The notes are not problems.
func ListProblems(ctx context.Context, conn grpc.ClientConnInterface, view *pb.ShowClusterResponse) (majors, minors, notes []*pb.Problem) {
	s, r := &Console{}, newInternalRequest(ctx, conn)
	var running []string
	var queued int64
	for _, m := range view.GetMembers() {
		if queued += m.GetQueued(); m.GetRunning() {
			running = append(running, m.GetNode())
		}
	}
	surveyed := r.startSurvey()
	states := askAll(ctx, running, func(ctx context.Context, name string) (state, error) { return s.stateOf(ctx, r, name) })
	for _, p := range problemsOf(view, states, s.queuesNearLimit(r, queued), <-surveyed...) {
		converted := &pb.Problem{
			Kind: string(p.kind), Check: "status", Critical: p.IsCritical(), Text: p.Text,
			Help: strings.TrimSpace(p.Help + " " + p.Command), Command: p.Command, Manual: p.Manual,
		}
		switch p.severity {
		case noted:
			notes = append(notes, converted)
		case minor:
			minors = append(minors, converted)
		default:
			majors = append(majors, converted)
		}
	}
	return majors, minors, notes
}
