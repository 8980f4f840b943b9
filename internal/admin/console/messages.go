package console

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// A subscription of the test client ends after this time or number of messages, well within the time limit of a request.
const (
	listenTime     = 10 * time.Second
	listenMessages = 20
)

// messagePage is the test client.
type messagePage struct {
	// Topic and Payload were published; Filter was subscribed to.
	Topic, Payload, Filter string
	Received               []receivedMessage
	Done, Error            string
}

// receivedMessage is the beginning of a message that the test client has received.
type receivedMessage struct {
	Topic      string
	Payload    payload
	IsRetained bool
}

// Limits describes when a subscription ends.
func (messagePage) Limits() string {
	return span(listenTime) + " or " + countOf(listenMessages, "message")
}

// messages shows the forms of the test client.
func (s *Console) messages(r *request) error {
	return s.renderMessages(r, messagePage{}, nil)
}

// renderMessages keeps the user's input in the forms, also after a mistake.
func (s *Console) renderMessages(r *request, p messagePage, err error) error {
	code := http.StatusOK
	if p.Error, err = separateMistake(err); err != nil {
		return err
	}
	if p.Error != "" {
		code, p.Done = http.StatusBadRequest, ""
	}
	s.render(r, code, "messages", "Test client", p)
	return nil
}

func (s *Console) publish(r *request) error {
	f := r.PostForm
	p := messagePage{Topic: f.Get("topic"), Payload: f.Get("payload"), Done: "The message was published."}
	qos, err := strconv.ParseUint(f.Get("qos"), 10, 32)
	if err != nil {
		s.fail(r, http.StatusBadRequest, "The QoS must be 0, 1 or 2.")
		return nil //nolint:nilerr // the page shows it
	}
	_, err = pb.NewMessageServiceClient(r.conn).PublishMessage(r.Context(), &pb.PublishMessageRequest{
		Topic: p.Topic, Payload: []byte(p.Payload), Qos: uint32(qos), Retain: f.Has("retain"),
	})
	return s.renderMessages(r, p, err)
}

func (s *Console) subscribe(r *request) error {
	p := messagePage{Filter: r.PostForm.Get("filter")}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := pb.NewMessageServiceClient(r.conn).WatchMessages(ctx, &pb.WatchMessagesRequest{
		Topic: p.Filter, Count: listenMessages, Duration: durationpb.New(listenTime),
	})
	err = receiveAll(stream, err, func(resp *pb.WatchMessagesResponse) {
		for _, m := range resp.GetMessages() {
			p.Received = append(p.Received, receivedMessage{m.GetTopic(), preview(m.GetPayload(), 0), m.GetRetained()})
		}
	})
	return s.renderMessages(r, p, err)
}
