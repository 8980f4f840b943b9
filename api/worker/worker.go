// Package worker runs a function for each job of a declared group.
//
// [Run] takes the jobs through the admin API of a broker, so a worker needs no MQTT client. The result of its [Handler] decides
// what happens to each job:
//
//   - nil completes the job.
//   - An error or a panic is a failed attempt. The group tries the job again, up to its delivery limit.
//   - An error from [RetryAfter] is a failed attempt with a delay of the handler's choice.
//   - An error from [Reject] makes the job a dead letter at once.
//   - An error from [Stop] returns the job to its group, and ends Run.
//
// A handler that needs longer than the ack timeout of the group calls [Extend].
//
// While all jobs fail, the broker assumes that the worker is at fault. It then sends one job at a time with growing pauses, and
// the jobs use up no attempts.
//
// A job of any QoS can run more than once, for example after the crash of a worker or a node. Its [Job.ID] never changes, so a
// handler can recognize work that it has already done.
package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/internal/nodelist"
)

const (
	// maxConcurrency is the limit of TakeJobs.
	maxConcurrency        = math.MaxUint16
	defaultConfirmTimeout = 10 * time.Second
)

// Config says where a worker gets its jobs. Group is required, and so is either Broker or Conn.
type Config struct {
	// Broker has the socket or the addresses of the nodes. The worker changes to the next address when its node fails or takes no
	// workers. An API key needs the role worker with this group, or the role operator.
	Broker client.Config
	// Conn is a connection that the caller has opened and will close. The worker then changes nodes only when Conn does.
	Conn grpc.ClientConnInterface

	// Group is the name of a declared group.
	Group string
	// Topic and Mountpoint are needed only if several groups have that name. Topic is the group's topic filter.
	Topic, Mountpoint string

	// Concurrency is the number of handlers that run at once, at most 65,535. The default is 1.
	Concurrency int
	// DisablePrefetch makes the worker hold only the jobs that it is working on. By default, a worker with quick jobs gets about
	// 100 ms of work in advance. Disable that if a quick job must never wait behind a rare slow one.
	DisablePrefetch bool
	// ConfirmTimeout limits the time for which Run waits at its end for the broker to confirm the last results. The default is 10 s.
	ConfirmTimeout time.Duration
	// Logger gets failed attempts and changes of the connection. The default is slog.Default().
	Logger *slog.Logger
}

// Job is one attempt at a message of the group. The handler may keep and change it.
type Job struct {
	// ID identifies the message. It is the same in every attempt, on every node, and after the replay of a dead letter.
	// Each copy that an operator makes from a history has its own.
	ID string
	// OriginalID is empty unless the job is such a copy. It is then the ID that the message had at first.
	OriginalID string
	// Topic is the topic to which the message was published.
	Topic string
	// Payload is the whole payload, however large it is.
	Payload []byte
	// Attempt is 1 plus the number of failed attempts that have counted against the group's delivery limit.
	Attempt int
	// ReceivedAt is the time at which the group first accepted the message.
	ReceivedAt time.Time
	// ClientID is the client id of the publisher.
	ClientID string
	// QoS is the QoS with which the message was published.
	QoS byte
	// Properties are the user properties of MQTT 5, in their order. For the topics of the broker's setting origin_properties, they
	// include origin-username, which a publisher cannot forge.
	Properties []Property
	// ContentType, ResponseTopic and CorrelationData are the MQTT 5 properties of these names.
	ContentType, ResponseTopic string
	CorrelationData            []byte
}

// Property is a user property of MQTT 5. A name may occur more than once.
type Property struct{ Name, Value string }

// Property returns the first value of a user property, or "".
func (j *Job) Property(name string) string {
	for _, p := range j.Properties {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}

// Handler does one job, and must not return before the work is done.
//
// Its context has the values of the context of [Run], but does not end with it. It ends when the job exceeds the ack timeout of the
// group, or when an operator takes the job back, and [context.Cause] says which. The attempt has then failed. Only nil after the ack
// timeout makes the job a dead letter with the outcome unknown, so that work which was merely late is not done again.
// A handler that takes more than 15 seconds to return after the ack timeout makes the broker take back all jobs of the worker.
type Handler func(ctx context.Context, job *Job) error

// Extend starts the ack timeout of a job again. ctx is the context of its [Handler], or one that is derived from it. The result is
// nil unless that context has ended.
func Extend(ctx context.Context) error {
	a, isHandler := ctx.Value(attemptKey{}).(*attempt)
	if !isHandler {
		return errors.New("worker: Extend needs the context of a handler")
	}
	select {
	case a.extensions <- a:
	case <-ctx.Done():
	case <-a.done:
	}
	return context.Cause(ctx)
}

// Run calls handle for each job of the group, each time in a new goroutine. When ctx ends, Run takes no further jobs, waits for
// the running handlers, reports their results, and returns nil.
//
// If the connection breaks, the handlers continue and Run connects again. The jobs return to the group meanwhile. If one of them
// comes back to this worker, the handler that is still running, or has recently succeeded, answers for it.
//
// Run returns an error if no node can be reached at the start, if the group does not exist, or if the broker refuses the
// credentials. An error of the broker has its gRPC status. No handler is running when Run returns.
func Run(ctx context.Context, cfg Config, handle Handler) error {
	switch {
	case handle == nil:
		return errors.New("worker: the handler is nil")
	case cfg.Group == "":
		return errors.New("worker: Config.Group is empty; set it to the name of a declared group")
	case cfg.Concurrency < 0 || cfg.Concurrency > maxConcurrency:
		return fmt.Errorf("worker: Config.Concurrency is %d, but must be between 1 and %d", cfg.Concurrency, maxConcurrency)
	}
	nodes, err := nodelist.New(cfg.Conn, cfg.Broker)
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	cfg.Concurrency = cmp.Or(cfg.Concurrency, 1)
	cfg.ConfirmTimeout = cmp.Or(cfg.ConfirmTimeout, defaultConfirmTimeout)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default()).With("group", cfg.Group)
	return newLoop(cfg, nodes, handle).run(ctx)
}
