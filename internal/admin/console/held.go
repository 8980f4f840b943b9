package console

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
)

// This file counts and releases the work that waits for a silent node.

// waitsField lists the waits that a question has shown.
const waitsField = seenPrefix + "waits"

// heldWork has the waits that need an operator.
type heldWork []*pb.Wait

// findHeldWork takes members of the cluster, or partitions of a group.
func findHeldWork[T interface{ GetWaits() []*pb.Wait }](parts []T) (held heldWork) {
	for _, part := range parts {
		for _, w := range part.GetWaits() {
			if w.GetIsProblem() {
				held = append(held, w)
			}
		}
	}
	return held
}

func (h heldWork) sum(count func(*pb.Wait) int64, kinds ...waits.Kind) (n int64) {
	for _, w := range h {
		if slices.Contains(kinds, waits.Kind(w.GetKind())) {
			n += count(w)
		}
	}
	return n
}

// Count returns the number of held jobs and messages. The other kinds of waits count sessions or topics.
func (h heldWork) Count() int64 {
	return h.sum((*pb.Wait).GetCount, waits.HeldWork, waits.Takeover, waits.DispatchedJobs, waits.DoubtfulJobs, waits.TopicOrder)
}

// Messages returns the part of Count that is not jobs.
func (h heldWork) Messages() int64 {
	return h.sum((*pb.Wait).GetMessages, waits.HeldWork, waits.DoubtfulJobs)
}

// Elsewhere returns the part of Count that belongs to a silent node, so that the backlog of no other node includes it.
func (h heldWork) Elsewhere() int64 { return h.sum((*pb.Wait).GetCount, waits.Takeover) }

// Describe returns Count in words, such as "40 jobs and 2 messages".
func (h heldWork) Describe() string {
	jobs, messages := h.Count()-h.Messages(), h.Messages()
	switch {
	case messages == 0:
		return display.CountOf(jobs, "job")
	case jobs == 0:
		return display.CountOf(messages, "message")
	}
	return display.CountOf(jobs, "job") + " and " + display.CountOf(messages, "message")
}

func (h heldWork) awaits(node string) bool {
	return slices.ContainsFunc(h, func(w *pb.Wait) bool { return w.GetAwaitedNode() == node })
}

// Releasable returns the nodes on which an operator can end a wait.
func (h heldWork) Releasable() (nodes []string) {
	for _, w := range h {
		if w.GetObstacle() == "" && !slices.Contains(nodes, w.GetNode()) {
			nodes = append(nodes, w.GetNode())
		}
	}
	return nodes
}

func (r *request) callRelease(isDryRun bool) (*pb.ReleaseHeldWorkResponse, error) {
	if r.formText("node") == "" {
		return nil, errNoNode
	}
	return pb.NewMaintenanceServiceClient(r.conn).ReleaseHeldWork(client.OnNode(r.Context(), r.formText("node")), &pb.ReleaseHeldWorkRequest{DryRun: isDryRun})
}

// askBeforeRelease asks again if there is a wait that the question has not shown, such as one for another node.
func askBeforeRelease(r *request, _ action) (*question, error) {
	preview, err := r.callRelease(true)
	if err != nil {
		return nil, err
	}
	q, isShown := &question{bounds: url.Values{}}, true
	for _, w := range preview.GetReleased() {
		name := w.GetKind() + " " + w.GetAwaitedNode()
		isShown = isShown && r.isConfirmed && slices.Contains(r.PostForm[waitsField], name)
		q.bounds.Add(waitsField, name)
		q.Lines = append(q.Lines, w.GetNode()+" will deliver "+w.GetSubject()+".")
	}
	if isShown {
		return nil, nil
	}
	silent := cmp.Or(preview.GetHolder(), "the other node")
	q.Warnings = []string{"Do this only if you know that " + silent + " is off. If it is running, or did this work before it fell silent, " +
		"the work is done twice or out of order, even with QoS 2. Its clean sessions end. This cannot be undone"}
	return q, nil
}

func releaseHeldWork(r *request) (any, error) {
	resp, err := r.callRelease(false)
	if err != nil {
		return nil, err
	}
	report, released := unchanged(), heldWork(resp.GetReleased())
	report.Counts["held_jobs_released"] = uint64(released.Count() - released.Messages())
	report.Counts["held_messages_released"] = uint64(released.Messages())
	if released.Count() == 0 {
		report.Counts["waits_ended"] = uint64(len(released))
	}
	for _, w := range resp.GetRemaining() {
		report.Warn(w.GetNode() + " still holds back " + w.GetSubject() + ": " + cmp.Or(w.GetObstacle(), "the release takes longer"))
	}
	return report, nil
}
