package console

import (
	"errors"
	"io"
	"net/http"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/plural"
)

// IsHistory reports whether the group only keeps its messages.
func (p groupPage) IsHistory() bool { return groupstats.IsHistory(p.GetGroup()) }

// Reach returns the seconds for which a history has all messages.
func (p groupPage) Reach() float64 { return groupstats.MeasureReach(p.GetGroup()) }

// copyHistory copies the messages that the form selects, or only counts them.
func (s *Console) copyHistory(r *request) error {
	selector, err := readLetterFilter(r.PostForm).parseSelector()
	if err != nil {
		return err
	}
	req := &pb.CopyHistoryRequest{
		To: r.formText("to"), ToTopic: r.formText("to_topic"), MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
		DryRun: r.PostForm.Has("dry_run"),
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	r.removeDeadlines()
	result, err := r.awaitCopy(req)
	if err != nil {
		return err
	}
	effect := result.GetEffect()
	page := resultPage{Back: groupURL(req)}
	for _, f := range result.GetFailures() {
		page.Warnings = append(page.Warnings, "the copy is incomplete on "+f.GetNode()+": "+describeFailure(f))
	}
	page.Warnings = append(page.Warnings, effect.GetWarnings()...)
	title, messages := "Copied", plural.Count(effect.GetCounts()["messages_copied"], "message")
	page.Done = "The other group has received " + messages + "."
	if req.GetDryRun() {
		title, page.Done = "Nothing was copied yet", "The other group would receive "+messages+"."
	}
	s.render(r, http.StatusOK, "result", title, page)
	return nil
}

func (r *request) awaitCopy(req *pb.CopyHistoryRequest) (result *pb.CopyHistoryResult, err error) {
	stream, err := pb.NewGroupServiceClient(r.conn).CopyHistory(r.Context(), req)
	for err == nil {
		var resp *pb.CopyHistoryResponse
		if resp, err = stream.Recv(); err == nil {
			result = resp.GetResult()
		}
	}
	if errors.Is(err, io.EOF) {
		return result, nil
	}
	return nil, err
}
