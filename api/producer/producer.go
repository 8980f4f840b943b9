// Package producer publishes jobs for the workers of a group.
//
// A [Producer] uses the admin API of a broker, so it needs no MQTT client. [Producer.Publish] returns when the job is on disk, and in
// a cluster on the disks of two nodes. Calls that run at the same time share their syncs, as do the jobs of [Producer.PublishBatch].
//
// When its node fails, a producer continues on another one, and stores no job twice. To cover a job that the program itself
// publishes again, for example after its own crash, set [Job.Key].
package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/internal/nodelist"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/worker"
)

var (
	// ErrUnconfirmed is wrapped by the error of a job that may have been stored. After any other error, the job was not stored.
	ErrUnconfirmed = errors.New("the job may have been stored")
	// ErrClosed is the error of a job that is published after Close.
	ErrClosed = errors.New("the producer is closed")
)

// Config says where a producer sends its jobs. Either Broker or Conn is required.
type Config struct {
	// Broker has the socket or the addresses of the nodes. The producer changes to the next address when its node fails or is drained.
	// An API key needs the role worker with the topics of the jobs, or the role operator.
	Broker client.Config
	// Conn is a connection that the caller has opened and will close. The producer then changes nodes only when Conn does.
	Conn grpc.ClientConnInterface
	// Mountpoint is that of the jobs.
	Mountpoint string
	// Logger gets the changes of the connection. The default is slog.Default().
	Logger *slog.Logger
}

// Job is a message for the groups whose filter matches its topic. Subscribers get it too, like any message of QoS 2.
type Job struct {
	Topic   string
	Payload []byte
	// Key is optional. A declared group delivers only the first job with a key and topic within its key window, which is a day by
	// default. The worker gets the key as the user property job-key.
	Key string
	// Delay is the time for which no worker gets the job. It is rounded up to seconds, and needs the broker's setting delayed_publish.
	Delay time.Duration
	// These fields reach a worker in those of the same names in [worker.Job].
	Properties                 []Property
	ContentType, ResponseTopic string
	CorrelationData            []byte
}

// Property is a user property of MQTT 5.
type Property = worker.Property

// Result says what has happened to one job of a batch.
type Result struct {
	// ID is the [worker.Job.ID] of the job, or of the first one with its key. It is empty after an error.
	ID string
	// IsRepeat says that a job with the same key was stored before. If the broker cannot tell yet, for example because a node is silent,
	// IsUnchecked is set instead. It then deletes the job later if that is a repeat.
	IsRepeat, IsUnchecked bool
	Err                   error
}

// Producer is safe for concurrent use. A program needs only one.
type Producer struct {
	calls chan *call
	// closing is closed by Close, and ended when the loop has returned.
	closing, ended chan struct{}
	closeOnce      sync.Once
	abort          context.CancelFunc
}

// New returns a producer that connects when it gets its first job. The caller has to call Close.
func New(cfg Config) (*Producer, error) {
	nodes, err := nodelist.New(cfg.Conn, cfg.Broker)
	if err != nil {
		return nil, fmt.Errorf("producer: %w", err)
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	ctx, abort := context.WithCancel(context.Background())
	p := &Producer{calls: make(chan *call), closing: make(chan struct{}), ended: make(chan struct{}), abort: abort}
	go func() { // Close waits for it
		defer close(p.ended)
		newLoop(cfg, nodes).run(ctx, p.calls, p.closing)
	}()
	return p, nil
}

// Publish stores one job, and returns its ID. While no node can store jobs, it waits until ctx ends.
//
// A refusal has a gRPC status: ResourceExhausted if a group stays full or drops the job, NotFound if nobody subscribes to the topic,
// PermissionDenied, or InvalidArgument. Publish also fails if no node can be reached for the first job, or if the broker refuses the credentials.
func (p *Producer) Publish(ctx context.Context, job Job) (id string, err error) {
	results, _ := p.PublishBatch(ctx, []Job{job})
	return results[0].ID, results[0].Err
}

// PublishBatch is Publish for several jobs, which keep their order. It is not a transaction, so some jobs may be stored while others
// are refused. It returns a result for each job, and the first of their errors.
func (p *Producer) PublishBatch(ctx context.Context, jobs []Job) ([]Result, error) {
	c := newCall(jobs)
	if c.left > 0 {
		select {
		case p.calls <- c:
		case <-p.closing:
			c.end(ErrClosed)
		case <-ctx.Done():
			c.end(ctx.Err())
		}
		select {
		case <-c.done:
		case <-ctx.Done():
			c.end(ctx.Err())
		}
	}
	if i := slices.IndexFunc(c.results, func(r Result) bool { return r.Err != nil }); i >= 0 {
		return c.results, c.results[i].Err
	}
	return c.results, nil
}

// Close waits for the jobs that are being published, and ends the producer's session. If ctx ends first, those jobs fail, and
// Close returns the error of ctx.
func (p *Producer) Close(ctx context.Context) error {
	p.closeOnce.Do(func() { close(p.closing) })
	defer p.abort()
	select {
	case <-p.ended:
		return nil
	case <-ctx.Done():
		p.abort()
		<-p.ended
		return ctx.Err()
	}
}

// encodeJob copies the job, because the producer may need it after a call has given up. It refuses what would end the stream.
func encodeJob(job Job) (*pb.NewJob, error) {
	seconds := math.Ceil(max(job.Delay, 0).Seconds())
	encoded := &pb.NewJob{Topic: job.Topic, PayloadSize: int64(len(job.Payload)), DelaySeconds: uint32(min(seconds, maxDelaySeconds))}
	if job.Key != "" {
		job.Properties = slices.Concat([]Property{{Name: "job-key", Value: job.Key}}, job.Properties)
	}
	if len(job.Properties)+len(job.ContentType)+len(job.ResponseTopic)+len(job.CorrelationData) > 0 {
		encoded.Properties = &pb.MessageProperties{ResponseTopic: job.ResponseTopic, CorrelationData: slices.Clone(job.CorrelationData)}
		if job.ContentType != "" {
			encoded.Properties.ContentType = &job.ContentType
		}
		for _, p := range job.Properties {
			encoded.Properties.UserProperties = append(encoded.Properties.UserProperties, &pb.UserProperty{Name: p.Name, Value: p.Value})
		}
	}
	switch head, err := proto.Marshal(encoded); {
	case err != nil:
		return nil, status.Error(codes.InvalidArgument, "the topic and the properties of a job must be valid UTF-8")
	case len(head) > partBytes:
		return nil, status.Errorf(codes.InvalidArgument, "the topic and the properties of a job can have at most %d bytes", partBytes)
	case len(head)+len(job.Payload) > maxJobBytes:
		return nil, status.Errorf(codes.InvalidArgument, "a job can have at most %d bytes", maxJobBytes)
	case seconds > maxDelaySeconds:
		return nil, status.Error(codes.InvalidArgument, "the delay of a job can be at most a year")
	}
	encoded.Payload = slices.Clone(job.Payload)
	return encoded, nil
}

const (
	// maxDelaySeconds is below the numbers that the broker reads as a Unix time.
	maxDelaySeconds = 365 * 24 * 3600
	// maxJobBytes is a little below the limit of MQTT.
	maxJobBytes = 255 << 20
)

// call is one call of PublishBatch. Its caller can end it at any time, without waiting for the loop.
type call struct {
	jobs []*pb.NewJob // nil for an invalid one
	done chan struct{}
	// topic selects the lane, and next is the first job without a slot. Only the loop uses them.
	topic string
	next  int

	mu sync.Mutex // guards the fields below until done is closed
	// results has the zero value for a job without a result, and left counts those.
	results []Result
	left    int
	// sent is the number of jobs at the beginning that the broker may have.
	sent int
}

func newCall(jobs []Job) *call {
	c := &call{jobs: make([]*pb.NewJob, len(jobs)), results: make([]Result, len(jobs)), done: make(chan struct{})}
	for i, job := range jobs {
		if c.jobs[i], c.results[i].Err = encodeJob(job); c.jobs[i] != nil {
			c.topic = cmp.Or(c.topic, job.Topic)
			c.left++
		}
	}
	return c
}

// markSent reports whether a job is still wanted. The jobs are marked in their order.
func (c *call) markSent(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent = max(c.sent, i+1)
	return c.left > 0 && c.jobs[i] != nil
}

func (c *call) hasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.left == 0
}

func (c *call) answer(i int, r Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setResult(i, r)
}

// end fails the jobs that have no result.
func (c *call) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.results {
		if i < c.sent {
			c.setResult(i, Result{Err: fmt.Errorf("%w: %w", ErrUnconfirmed, err)})
		} else {
			c.setResult(i, Result{Err: err})
		}
	}
}

// setResult keeps the first result of a job. The caller has locked c.mu.
func (c *call) setResult(i int, r Result) {
	if c.left == 0 || c.results[i].ID != "" || c.results[i].Err != nil {
		return
	}
	c.results[i] = r
	if c.left--; c.left == 0 {
		close(c.done)
	}
}
