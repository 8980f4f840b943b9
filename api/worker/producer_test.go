package worker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/producer"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// The tests of package producer are here, because they need a worker and share its broker.

func newProducer(t *testing.T, cfg producer.Config) *producer.Producer {
	p, err := producer.New(cfg)
	must(err)
	t.Cleanup(func() { must(p.Close(context.WithoutCancel(t.Context()))) })
	return p
}

func TestJobArrivesWithItsIDAndProperties(t *testing.T) {
	t.Parallel()
	g, p := newGroup(nil), newProducer(t, producer.Config{Broker: broker})
	job := producer.Job{
		Topic: g.name, Payload: bytes.Repeat([]byte("0123456789"), 500_000), ContentType: "text/plain", ResponseTopic: "answers", CorrelationData: []byte{0, 1},
		Properties: []producer.Property{{Name: "traceparent", Value: "00-1"}, {Name: "tag", Value: "a"}, {Name: "tag", Value: "b"}},
	}
	id, err := p.Publish(t.Context(), job)
	must(err)
	awaitPlace(t, id, "waiting")
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	got := receive(t, calls)
	arrived := producer.Job{
		Topic: got.Topic, Payload: job.Payload, ContentType: got.ContentType, ResponseTopic: got.ResponseTopic, CorrelationData: got.CorrelationData,
		Properties: got.Properties,
	}
	if diff := cmp.Diff(job, arrived); diff != "" || !bytes.Equal(got.Payload, job.Payload) || got.ID != id || got.Property("tag") != "a" {
		t.Errorf("job %s has arrived as %s: %s", id, got.ID, diff)
	}
	if time.Since(got.ReceivedAt).Abs() > time.Hour {
		t.Errorf("it was received at %v", got.ReceivedAt)
	}
}

func TestDelayedJobKeepsItsID(t *testing.T) {
	t.Parallel()
	g, p := newGroup(nil), newProducer(t, producer.Config{Conn: admin})
	results, err := p.PublishBatch(t.Context(), []producer.Job{{Topic: g.name, Delay: time.Hour}, {Topic: g.name, Delay: time.Millisecond}})
	must(err)
	if due := awaitPlace(t, results[0].ID, "delayed").GetDueAt().AsTime(); time.Until(due).Round(time.Hour) != time.Hour {
		t.Errorf("the job is due at %v", due)
	}
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	if got := receive(t, calls); got.ID != results[1].ID {
		t.Errorf("got %+v, want %s", got.Job, results[1].ID)
	}
}

func TestBadJobHurtsOnlyItself(t *testing.T) {
	t.Parallel()
	g, p := newGroup(nil), newProducer(t, producer.Config{Conn: admin})
	good := producer.Job{Topic: g.name}
	for _, job := range []producer.Job{
		{},
		{Topic: "a/#"},
		{Topic: "$SYS/a"},
		{Topic: "$delayed/1/a"},
		{Topic: "a\xff"},
		{Topic: "a\x00"},
		{Topic: strings.Repeat("a", 70_000)},
		{Topic: g.name, Payload: make([]byte, 9_000_000)},
		{Topic: g.name, ResponseTopic: "a/+"},
		{Topic: g.name, Delay: 1 << 62},
		{Topic: g.name, CorrelationData: make([]byte, 70_000)},
		{Topic: g.name, ContentType: strings.Repeat("a", 2<<20)},
		{Topic: g.name, Properties: []producer.Property{{Name: "a\x00"}}},
	} {
		results, err := p.PublishBatch(t.Context(), []producer.Job{good, job, good})
		if status.Code(err) != codes.InvalidArgument || errors.Is(err, producer.ErrUnconfirmed) || results[0].ID == "" || results[2].ID == "" {
			t.Errorf("%.100s: %.300s", fmt.Sprint(job), fmt.Sprint(results))
		}
	}
	if _, err := p.Publish(t.Context(), producer.Job{Topic: "nobody"}); status.Code(err) != codes.NotFound {
		t.Errorf("without a group: %v", err)
	}
	must(p.Close(t.Context()))
	if _, err := p.Publish(t.Context(), good); !errors.Is(err, producer.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// fragileConn breaks each stream instead of passing on its third response, whose jobs are then stored but not confirmed.
type fragileConn struct{ *grpc.ClientConn }

func (c fragileConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConn.NewStream(ctx, desc, method, opts...)
	return &fragileStream{ClientStream: stream}, err
}

type fragileStream struct {
	grpc.ClientStream
	received int
}

func (s *fragileStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if s.received++; s.received == 3 {
		return status.Error(codes.Unavailable, "broken")
	}
	return err
}

func TestBrokenConnectionStoresNoJobTwice(t *testing.T) {
	t.Parallel()
	g, p := newGroup(nil), newProducer(t, producer.Config{Conn: fragileConn{admin}})
	var ids []string
	for range 4 {
		jobs := make([]producer.Job, 10)
		for i := range jobs {
			jobs[i] = producer.Job{Topic: g.name, Payload: []byte("the same")}
		}
		results, err := p.PublishBatch(t.Context(), jobs)
		must(err)
		for _, r := range results {
			ids = append(ids, r.ID)
		}
	}
	g.awaitFigures(t, figures{Waiting: len(ids)})
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	for i, id := range ids {
		c := receive(t, calls)
		if c.result <- nil; c.ID != id {
			t.Fatalf("job %d has the ID %s, want %s", i, c.ID, id)
		}
	}
}

func TestCallEndsWithItsContext(t *testing.T) {
	t.Parallel()
	g, conn := newGroup(nil), gatedConn{admin, make(chan context.CancelFunc)}
	p := newProducer(t, producer.Config{Conn: conn})
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := p.Publish(ctx, producer.Job{Topic: g.name}); !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, producer.ErrUnconfirmed) {
		t.Errorf("without a connection: %v", err)
	}
	go func() { <-conn.streams }()
	_, err := p.Publish(t.Context(), producer.Job{Topic: g.name})
	must(err)
	g.awaitFigures(t, figures{Waiting: 1})
}

func TestKeyPublishesOnlyToItsTopics(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA()
	n := startTLSNode(t, ca)
	declareGroup(n.conn, "billing", nil)
	payroll, keys := declareGroup(n.conn, "payroll", nil), pb.NewApiKeyServiceClient(n.conn)
	open := func(req *pb.CreateApiKeyRequest) (*producer.Producer, string) {
		key, err := keys.CreateApiKey(t.Context(), req)
		must(err)
		cfg := client.Config{Address: n.address, CACert: ca.File(t), ServerName: "localhost", Token: key.GetSecret()}
		return newProducer(t, producer.Config{Broker: cfg}), key.GetSecret()
	}
	expect := func(ctx context.Context, p *producer.Producer, topic string, want codes.Code) {
		t.Helper()
		if _, err := p.Publish(ctx, producer.Job{Topic: topic}); status.Code(err) != want {
			t.Errorf("%s: got %v, want %s", topic, err, want)
		}
	}
	p, secret := open(&pb.CreateApiKeyRequest{KeyRole: "worker", Topics: []string{"billing/#"}})
	expect(t.Context(), p, "billing", codes.OK)
	expect(t.Context(), p, "payroll", codes.PermissionDenied)
	onlyWorks, _ := open(&pb.CreateApiKeyRequest{KeyRole: "worker", Groups: []string{"payroll"}})
	expect(t.Context(), onlyWorks, "payroll", codes.PermissionDenied)
	viewer, _ := open(&pb.CreateApiKeyRequest{KeyRole: "viewer"})
	expect(t.Context(), viewer, "payroll", codes.PermissionDenied)
	payroll.awaitFigures(t, figures{})

	_, err := keys.DeleteApiKey(t.Context(), &pb.DeleteApiKeyRequest{Key: secret})
	must(err)
	expect(t.Context(), p, "billing", codes.Unauthenticated)
}

func TestFullGroupDelaysNoOtherJob(t *testing.T) {
	t.Parallel()
	full, idle := newGroup(&pb.GroupSettings{MaxMessages: new(int64(1))}), newGroup(nil)
	p := newProducer(t, producer.Config{Conn: admin})
	jobs := make([]producer.Job, 10_000) // more than the producer's window
	for i := range jobs {
		jobs[i] = producer.Job{Topic: full.name, Payload: fmt.Append(nil, i)}
	}
	batchEnded := make(chan error, 1)
	go func() {
		_, err := p.PublishBatch(t.Context(), jobs)
		batchEnded <- err
	}()
	full.awaitFigures(t, figures{Waiting: 1})
	_, err := p.Publish(t.Context(), producer.Job{Topic: idle.name})
	must(err)
	_, err = pb.NewGroupServiceClient(admin).SetGroup(t.Context(), &pb.SetGroupRequest{
		Name: full.name, Topic: full.name, Settings: &pb.GroupSettings{MaxMessages: new(int64(len(jobs)))},
	})
	must(err)
	if err := <-batchEnded; err != nil {
		t.Fatalf("the other job was answered only after a refusal: %v", err)
	}
	full.awaitFigures(t, figures{Waiting: 10_000})
}

func TestRepeatGetsTheIDOfTheFirstJob(t *testing.T) {
	t.Parallel()
	g, p := newGroup(nil), newProducer(t, producer.Config{Conn: admin})
	results, err := p.PublishBatch(t.Context(), []producer.Job{{Topic: g.name, Key: "a"}, {Topic: g.name, Key: "b"}, {Topic: g.name, Key: "a"}})
	must(err)
	if want := (producer.Result{ID: results[0].ID, IsRepeat: true}); results[0].IsRepeat || results[1].IsRepeat || results[2] != want {
		t.Errorf("got %+v", results)
	}
	g.awaitFigures(t, figures{Waiting: 2})
}

func TestDroppedJobIsAnError(t *testing.T) {
	t.Parallel()
	g, p := newGroup(&pb.GroupSettings{MaxMessages: new(int64(1)), Overflow: new("drop_new")}), newProducer(t, producer.Config{Conn: admin})
	results, _ := p.PublishBatch(t.Context(), []producer.Job{{Topic: g.name, Key: "order-1"}, {Topic: g.name}})
	if results[0].Err != nil || results[1].ID != "" || status.Code(results[1].Err) != codes.ResourceExhausted {
		t.Errorf("got %+v", results)
	}
	handle, calls := newRemoteHandler(t)
	g.start(t, worker.Config{}, handle)
	if key := receive(t, calls).Property("job-key"); key != "order-1" {
		t.Errorf("the job has the key %q", key)
	}
}
