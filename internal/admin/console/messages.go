package console

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
)

// receivedMessage is the beginning of a message that the test client has received.
type receivedMessage struct {
	Time       time.Time
	Topic      string
	Payload    payload
	IsRetained bool
}

// messages shows the test client, with the filter of the address.
func (s *Console) messages(r *request) error {
	s.render(r, http.StatusOK, "messages", "Test client", cmp.Or(r.URL.Query().Get("filter"), "#"))
	return nil
}

func publishMessage(r *request) (any, error) {
	qos, err := strconv.ParseUint(r.formText("qos"), 10, 32)
	if err != nil {
		return nil, refuseField("qos", "must be 0, 1 or 2")
	}
	return pb.NewMessageServiceClient(r.conn).PublishMessage(r.Context(), &pb.PublishMessageRequest{
		Topic: r.formText("topic"), Mountpoint: r.formText("mountpoint"),
		Payload: []byte(r.PostForm.Get("payload")), Qos: uint32(qos), Retain: r.PostForm.Has("retain"),
	})
}

// subscribe streams the messages of a filter.
func (s *Console) subscribe(r *request) error {
	var skipped uint64 // a response has the total since the beginning
	return liveTable[pb.WatchMessagesResponse, receivedMessage]{
		page: "messages",
		open: func(ctx context.Context) (grpc.ServerStreamingClient[pb.WatchMessagesResponse], error) {
			req := &pb.WatchMessagesRequest{Topic: r.formName("filter"), Mountpoint: r.formText("mountpoint")}
			return pb.NewMessageServiceClient(r.conn).WatchMessages(ctx, req)
		},
		convert: func(resp *pb.WatchMessagesResponse) (b batch[receivedMessage]) {
			if total := resp.GetSkipped(); total > skipped {
				b.Skipped, skipped = int64(total-skipped), total
			}
			for _, m := range resp.GetMessages() {
				b.Rows = append(b.Rows, receivedMessage{time.Now(), display.Name(m.GetTopic()), previewUpTo(livePayload, m.GetPayload(), 0), m.GetRetained()})
			}
			return b
		},
	}.serve(s, r)
}
