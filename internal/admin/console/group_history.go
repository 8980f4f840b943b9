package console

import (
	"net/url"
	"strconv"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

// IsHistory reports whether the group only keeps its messages.
func (p groupPage) IsHistory() bool { return groupstats.IsHistory(p.GetGroup()) }

// Reach returns the seconds for which a history has all messages.
func (p groupPage) Reach() float64 { return groupstats.MeasureReach(p.GetGroup()) }

// askBeforeCopy counts the messages, and fixes the period at the times of the question.
func askBeforeCopy(r *request, a action) (*question, error) {
	if r.isConfirmed {
		return nil, nil
	}
	filter := readJobFilter(r.formText)
	selector, err := filter.parseSelector()
	if err != nil {
		return nil, err
	}
	fixed := filter.fixTimes(selector, time.Now())
	bounds := url.Values{sinceField: {fixed.Since}, untilField: {fixed.Until}}
	preview, err := a.preview(r.withBounds(bounds))
	if err != nil {
		return nil, err
	}
	q := r.newQuestion(preview)
	bounds.Set(totalField, strconv.FormatUint(effect.Read(preview).Counts["messages_copied"], 10))
	q.bounds = bounds
	q.Lines = append(q.Lines, "The group "+r.formText("to")+" gets them as new jobs. The copy covers the messages "+fixed.DescribePeriod()+".")
	return q, nil
}

// lacksCopyRecord reports whether the nodes have no record of the messages that an earlier copy has added. They delete it when the copy
// ends, so the copy may have ended just before its runner did.
func lacksCopyRecord(preview any) bool {
	rest, _ := preview.(*pb.CopyHistoryResult)
	return rest.GetCopiedBefore() == 0
}

func copyHistory(r *request) (any, error) {
	selector, err := r.readSelector()
	if err != nil {
		return nil, err
	}
	req := &pb.CopyHistoryRequest{
		To: r.formText("to"), ToTopic: r.formText("to_topic"), MessageTopic: selector.MessageTopic, Since: selector.Since, Until: selector.Until,
		FromNode: r.formText("from_node"), Restart: r.PostForm.Has("restart"),
	}
	req.Name, req.Topic, req.Mountpoint = r.readGroup()
	var result *pb.CopyHistoryResult
	stream, err := pb.NewGroupServiceClient(r.conn).CopyHistory(r.Context(), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.CopyHistoryResponse) {
		if result = resp.GetResult(); result == nil {
			r.reportProgress(resp.GetProgress().GetDone(), max(resp.GetProgress().GetTotal(), r.readTotal())) // it may lack a node at first
		}
	})
	return result, err
}
