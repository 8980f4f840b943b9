package admin

import (
	"errors"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// fakeQueue is the queue of one client: topics in their order.
type fakeQueue []string

func (q *fakeQueue) Messages(_ message.SessionID, from uint64, _ msgstore.Inspection, fn func(queue.WaitingMessage) bool) error {
	for i, topic := range *q {
		if w := (queue.WaitingMessage{Message: &message.Message{Topic: topic}, Position: uint64(i + 1)}); w.Position >= from && !fn(w) {
			break
		}
	}
	return nil
}

func (q *fakeQueue) Info(message.SessionID) (queue.Info, bool) {
	return queue.Info{Pending: len(*q)}, true
}

// Pages of a queue, asked of any member, have each message once.
func TestQueuePages(t *testing.T) {
	var q fakeQueue
	for i := range 25 {
		q = append(q, fmt.Sprint("t", i))
	}
	f := &fake{purged: 25, owner: func(message.SessionID) string { return "n1" }}
	c := pb.NewQueueServiceClient(start(t, f, func(cfg *Config) { cfg.Queues = &q }, as(adminID)))
	req := &pb.ShowQueueRequest{ClientId: "c", Fields: []string{"topic"}, Limit: 10}
	var got []string
	for pages := 1; ; pages++ {
		stream, err := c.ShowQueue(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		var sum *pb.ShowQueueSummary
		for sum == nil {
			resp, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range resp.GetRows() {
				got = append(got, r.GetTopic())
			}
			sum = resp.GetSummary()
		}
		if sum.GetTotal() != 25 {
			t.Errorf("page %d: total %d", pages, sum.GetTotal())
		}
		if req.PageToken = sum.GetNextPageToken(); req.GetPageToken() == "" {
			break
		}
	}
	if d := cmp.Diff([]string(q), got); d != "" {
		t.Error(d)
	}
	resp, err := c.PurgeQueue(t.Context(), &pb.PurgeQueueRequest{ClientId: "c"})
	if err != nil || resp.GetDeleted() != 25 {
		t.Errorf("%v, %v", resp, err)
	}
	if _, err := c.PurgeQueue(t.Context(), &pb.PurgeQueueRequest{}); reasonOf(err) != "MISSING_ARGUMENT" {
		t.Error(errors.Join(errors.New("without a client id"), err))
	}
}
