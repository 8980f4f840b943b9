// Package worker runs a function for each job of a declared group.
//
// [Run] takes the jobs through the admin API of a broker, so a worker needs no MQTT client. The result of its [Handler] decides
// what happens to each job:
//
//   - nil completes the job.
//   - An error or a panic is a failed attempt. The group tries the job again, up to its delivery limit.
//   - An error from [Reject] makes the job a dead letter at once.
//   - An error from [Stop] returns the job to its group, and ends Run.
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
	ID string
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
}

// Handler does one job, and must not return before the work is done.
//
// Its context has the values of the context of [Run], but does not end with it. It ends when the job exceeds the ack timeout of the
// group, or when an operator takes the job back, and [context.Cause] says which. The attempt has then failed, whatever the handler
// returns. A handler that takes more than 15 seconds to return after the ack timeout makes the broker take back all jobs of the worker.
type Handler func(ctx context.Context, job *Job) error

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
	nodes, err := newNodeList(cfg)
	if err != nil {
		return err
	}
	cfg.Concurrency = cmp.Or(cfg.Concurrency, 1)
	cfg.ConfirmTimeout = cmp.Or(cfg.ConfirmTimeout, defaultConfirmTimeout)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default()).With("group", cfg.Group)
	return newLoop(cfg, nodes, handle).run(ctx)
}
