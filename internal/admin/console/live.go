package console

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// This file has the test client, and the code with which it and the traces pass a stream of the admin API on to a page. The page's script
// sends a form, so the request has the same checks as any other action. The response is a line of JSON for each update, with rows that
// the page's template has rendered.

const (
	// updateInterval is the pause between two updates, and rowsPerUpdate the most rows in one. Together they limit the work of
	// the node and of the browser, however busy the stream is.
	updateInterval = 200 * time.Millisecond
	rowsPerUpdate  = 100
	// heartbeatInterval is the longest silence, so that proxies keep the connection and the page notices a broken one.
	heartbeatInterval = 4 * time.Second
	// updateTimeout is how long a browser may take to accept an update.
	updateTimeout = 30 * time.Second
	// livePayload is how many bytes of a payload a live table shows.
	livePayload = 2048
)

// liveUpdate is one line of the response.
type liveUpdate struct {
	// Rows is HTML, the newest row first.
	Rows string `json:"rows,omitempty"`
	// Error is the text of the last update of a stream that has failed.
	Error string `json:"error,omitempty"`
	// IsLast distinguishes the end of the stream from a broken connection.
	IsLast bool `json:"isLast,omitempty"`
}

// batch is the data of the template "rows": the rows since the last update, and the number of earlier ones that were left out.
type batch[Row any] struct {
	Rows    []Row
	Skipped int64
}

// pendingRows keeps the latest rows until the next update. It never makes the stream wait, so a page does not fall behind.
type pendingRows[Row any] struct {
	mu   sync.Mutex // guards next
	next batch[Row]
}

func (p *pendingRows[Row]) add(b batch[Row]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rows := append(p.next.Rows, b.Rows...) //nolint:gocritic // it is cut and stored below
	excess := max(len(rows)-rowsPerUpdate, 0)
	p.next = batch[Row]{Rows: rows[excess:], Skipped: p.next.Skipped + b.Skipped + int64(excess)}
}

// take returns the pending rows, the newest first.
func (p *pendingRows[Row]) take() (b batch[Row]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b, p.next = p.next, b
	slices.Reverse(b.Rows)
	return b
}

// liveTable connects a stream to the table of a page.
type liveTable[Response, Row any] struct {
	// page names the template, which defines "rows".
	page    string
	open    func(context.Context) (grpc.ServerStreamingClient[Response], error)
	convert func(*Response) batch[Row]
}

// serve sends updates until the stream, the connection or the login ends. It returns an error only if the stream has not begun.
func (t liveTable[Response, Row]) serve(s *Console, r *request) error {
	r.removeDeadlines()
	var receiving sync.WaitGroup
	defer receiving.Wait()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stream, err := t.open(ctx)
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	var pending pendingRows[Row]
	pending.add(t.convert(first))
	ended := make(chan error, 1)
	receiving.Go(func() { ended <- fanout.ReceiveAll(stream, nil, func(resp *Response) { pending.add(t.convert(resp)) }) })
	if err := t.sendUpdates(s, r, &pending, ended); err != nil {
		s.Logger.Debug("a live page of the console has stopped", "page", t.page, "error", err)
	}
	return nil
}

func (t liveTable[Response, Row]) sendUpdates(s *Console, r *request, pending *pendingRows[Row], ended <-chan error) error {
	r.w.Header().Set("Content-Type", "application/x-ndjson")
	r.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold the updates back
	tick := time.NewTicker(updateInterval)
	defer tick.Stop()
	var update liveUpdate
	var sentAt time.Time
	for {
		if _, isLoggedIn := s.identify(r.Request); !isLoggedIn {
			text := cmp.Or(s.explainAccountLogin(r.Request), "Your login has ended. Reload the page to log in again.")
			return r.sendUpdate(liveUpdate{Error: text, IsLast: true})
		}
		var rows strings.Builder
		if err := pages[t.page]().ExecuteTemplate(&rows, "rows", pending.take()); err != nil {
			return err
		}
		if update.Rows = rows.String(); update != (liveUpdate{}) || time.Since(sentAt) >= heartbeatInterval {
			if err := r.sendUpdate(update); err != nil || update.IsLast {
				return err
			}
			sentAt = time.Now()
		}
		select {
		case <-tick.C:
		case err := <-ended: // also when the browser has disconnected
			update = liveUpdate{Error: describeError(err), IsLast: true}
		}
	}
}

func (r *request) sendUpdate(u liveUpdate) error {
	control := http.NewResponseController(r.w)
	_ = control.SetWriteDeadline(time.Now().Add(updateTimeout)) // a recorder has none
	if err := json.NewEncoder(r.w).Encode(u); err != nil {
		return err
	}
	return control.Flush()
}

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
