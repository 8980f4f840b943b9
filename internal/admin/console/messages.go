package console

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// messagePage is the test client.
type messagePage struct {
	// Filter is the input of the form that subscribes. The other form has Topic and Payload.
	Filter, Topic, Payload, Mountpoint string
	Done, Error                        string
}

// receivedMessage is the beginning of a message that the test client has received.
type receivedMessage struct {
	Time       time.Time
	Topic      string
	Payload    payload
	IsRetained bool
}

// messages shows the test client.
func (s *Console) messages(r *request) error {
	s.render(r, http.StatusOK, "messages", "Test client", messagePage{Filter: cmp.Or(r.URL.Query().Get("filter"), "#")})
	return nil
}

// publish keeps the user's input in the form, also after a mistake.
func (s *Console) publish(r *request) error {
	f := r.PostForm
	p := messagePage{Filter: "#", Topic: f.Get("topic"), Payload: f.Get("payload"), Mountpoint: f.Get("mountpoint")}
	qos, err := strconv.ParseUint(f.Get("qos"), 10, 32)
	if err != nil {
		s.fail(r, http.StatusBadRequest, "The QoS must be 0, 1 or 2.")
		return nil //nolint:nilerr // the page shows it
	}
	_, err = pb.NewMessageServiceClient(r.conn).PublishMessage(r.Context(), &pb.PublishMessageRequest{
		Topic: p.Topic, Mountpoint: p.Mountpoint, Payload: []byte(p.Payload), Qos: uint32(qos), Retain: f.Has("retain"),
	})
	if p.Error, err = separateMistake(err); err != nil {
		return err
	}
	code := http.StatusBadRequest
	if p.Error == "" {
		code, p.Done = http.StatusOK, "The message was published at "+time.Now().UTC().Format(time.TimeOnly)+" UTC."
	}
	s.render(r, code, "messages", "Test client", p)
	return nil
}

// subscribe streams the messages of a filter.
func (s *Console) subscribe(r *request) error {
	var skipped uint64 // a response has the total since the beginning
	return liveTable[pb.WatchMessagesResponse, receivedMessage]{
		page: "messages",
		open: func(ctx context.Context) (grpc.ServerStreamingClient[pb.WatchMessagesResponse], error) {
			req := &pb.WatchMessagesRequest{Topic: r.PostForm.Get("filter"), Mountpoint: r.PostForm.Get("mountpoint")}
			return pb.NewMessageServiceClient(r.conn).WatchMessages(ctx, req)
		},
		convert: func(resp *pb.WatchMessagesResponse) (b batch[receivedMessage]) {
			if total := resp.GetSkipped(); total > skipped {
				b.Skipped, skipped = int64(total-skipped), total
			}
			for _, m := range resp.GetMessages() {
				b.Rows = append(b.Rows, receivedMessage{time.Now(), name(m.GetTopic()), previewUpTo(livePayload, m.GetPayload(), 0), m.GetRetained()})
			}
			return b
		},
	}.serve(s, r)
}
