package console

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

// IsHistory reports whether the group only keeps its messages.
func (p groupPage) IsHistory() bool { return groupstats.IsHistory(p.GetGroup()) }

// Reach returns the seconds for which a history has all messages.
func (p groupPage) Reach() float64 { return groupstats.MeasureReach(p.GetGroup()) }

// copyHistory copies the messages that the form selects, or only counts them.
func copyHistory(r *request) (any, error) {
	selector, err := readLetterFilter(r.formText).parseSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.CopyHistoryRequest{
		To: r.formText("to"), ToTopic: r.formText("to_topic"), MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
		DryRun: r.PostForm.Has("dry_run"),
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	var result *pb.CopyHistoryResult
	stream, err := pb.NewGroupServiceClient(r.conn).CopyHistory(r.Context(), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.CopyHistoryResponse) { result = resp.GetResult() })
	return result, err
}
