package console

import (
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// This file has the actions on the jobs of a tab. A form selects them either by their IDs, or with the field all, a filter and a moment.

// progressInterval is how often an operation reads the figures of its group.
const progressInterval = time.Second

// jobChange makes the call of an action for one selector.
type jobChange func(*request, groupspec.Selector) (any, error)

// newJobAction returns an action whose question ends with the sentence about its risk. measure is that of longAction.
func newJobAction(change jobChange, verb, title, risk string, measure func(*pb.Group) uint64) action {
	return action{
		call: change.applyToSelected, verb: verb, long: &longAction{title: title, measure: measure},
		ask: func(r *request, a action) (*question, error) { return askBeforeJobChange(r, a, risk) },
	}
}

func (a action) markDestroying() action {
	a.destroys = true
	return a
}

// markRepeating is for an action whose jobs can return to its selection, as those do that were retried and have failed again.
func (a action) markRepeating() action {
	a.long.warnOfRepeats = func(any) []string { return []string{noRecordWarning} }
	return a
}

func (r *request) checkJobSelection() error {
	if n := len(r.PostForm["id"]); !r.PostForm.Has("all") && (n == 0 || n > pageRows) {
		return status.Errorf(codes.InvalidArgument, "select between 1 and %d jobs", pageRows)
	}
	return nil
}

// askBeforeJobChange makes no dry run for a list of IDs, each of which would search the backlog.
func askBeforeJobChange(r *request, a action, risk string) (*question, error) {
	if err := r.checkJobSelection(); err != nil || r.isConfirmed {
		return nil, err
	}
	if !r.PostForm.Has("all") {
		jobs := display.CountOf(int64(len(r.PostForm["id"])), "job")
		return &question{Lines: []string{"You have chosen " + jobs + ". No other job is affected.", risk}}, nil
	}
	preview, err := a.preview(r)
	if err != nil {
		return nil, err
	}
	q, total := r.newQuestion(preview), uint64(0)
	for _, n := range effect.Read(preview).Counts {
		total += n
	}
	q.bounds.Set(totalField, strconv.FormatUint(total, 10))
	q.Lines = append(q.Lines, "This applies to those "+r.readShownFilter().DescribePeriod()+". Later ones stay.", risk)
	return q, nil
}

func (change jobChange) applyToSelected(r *request) (any, error) {
	if strings.HasPrefix(r.formText("from"), Path+"job?") { // the job leaves its state
		name, topic, mountpoint := r.readGroup()
		r.next = pageURL("group", "name", name, "topic", topic, "mountpoint", mountpoint, "state", r.formText("state"))
	}
	if r.PostForm.Has("all") {
		s, err := r.readSelector()
		if err != nil {
			return nil, err
		}
		return change(r, s)
	}
	ids, report := r.PostForm["id"], unchanged()
	for i, id := range ids {
		r.reportProgress(uint64(i), uint64(len(ids)))
		resp, err := change(r, groupspec.Selector{ID: &id})
		if err != nil && i == 0 && r.Context().Err() == nil {
			return nil, err
		} else if err != nil {
			report.Warn("stopped with " + display.CountOf(int64(len(ids)-i), "chosen job") + " left: " + messageOf(err))
			break
		}
		report.Add(resp)
	}
	report.Failures = omitRepeatedFailures(report.Failures)
	return report, nil
}

func omitRepeatedFailures(failures []*pb.NodeFailure) (kept []*pb.NodeFailure) {
	isKept := map[string]bool{}
	for _, f := range failures {
		if !isKept[f.GetNode()] {
			kept, isKept[f.GetNode()] = append(kept, f), true
		}
	}
	return kept
}

func cancelJobs(r *request, s groupspec.Selector) (any, error) {
	req := &pb.CancelJobsRequest{Id: s.ID, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until}
	if s.ID == nil { // a chosen job is meant in whatever state it is by now
		req.State, req.JobKey = new(r.formText("state")), optional(r.formText("job_key"))
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewJobServiceClient(r.conn).CancelJobs(r.Context(), req)
}

func retryJobs(r *request, s groupspec.Selector) (any, error) {
	req := &pb.RetryJobsRequest{Id: s.ID, JobKey: optional(r.formText("job_key")), MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until}
	if s.ID == nil {
		req.State = new(r.formText("state"))
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewJobServiceClient(r.conn).RetryJobs(r.Context(), req)
}

func replayDeadLetters(r *request, s groupspec.Selector) (any, error) {
	req := &pb.ReplayDeadLettersRequest{Id: s.ID, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).ReplayDeadLetters(r.Context(), req)
}

func deleteDeadLetters(r *request, s groupspec.Selector) (any, error) {
	req := &pb.DeleteDeadLettersRequest{Id: s.ID, Reason: s.Reason, Outcome: s.Outcome, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	return pb.NewGroupServiceClient(r.conn).DeleteDeadLetters(r.Context(), req)
}

// countRemovedLetters grows with each dead letter that is replayed or deleted.
func countRemovedLetters(g *pb.Group) uint64 {
	return g.GetDead() - min(uint64(g.GetDeadLetters()), g.GetDead())
}

// readTotal returns the number of jobs that the question has announced, or 0 if that is unknown.
func (r *request) readTotal() uint64 {
	total, _ := strconv.ParseUint(r.PostForm.Get(totalField), 10, 64)
	return total
}

// followFigures reports the growth of a group's counter since first as the progress of a request, until its context ends.
func (r *request) followFigures(measure func(*pb.Group) uint64, first *pb.Group) {
	total := r.readTotal()
	for r.reportProgress(0, total); cadence.Pause(r.Context(), progressInterval); {
		if g, err := r.readFigures(); err == nil && measure(g) >= measure(first) {
			r.reportProgress(min(measure(g)-measure(first), total), total)
		}
	}
}
