package worker_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// broker reaches the node that the tests and examples share, and admin is an open connection to it.
var (
	broker client.Config
	admin  *grpc.ClientConn
)

func TestMain(m *testing.M) { os.Exit(machine.Isolate(withBroker{m}).Run()) }

type withBroker struct{ m *testing.M }

func (w withBroker) Run() int {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	dir, err := os.MkdirTemp("", "mq")
	must(err)
	defer os.RemoveAll(dir)
	running, err := brokertest.Launch(configureNode(dir))
	must(err)
	defer running.Stop()
	broker = client.Config{Socket: filepath.Join(dir, "s")}
	admin, err = client.Dial(context.Background(), broker)
	must(err)
	defer admin.Close()
	return w.m.Run()
}

func configureNode(dir string, lines ...string) brokertest.Source {
	return brokertest.Lines(append([]string{
		"data_dir = " + dir + "/data", "run_dir = " + dir + "/run", "log_dir = " + dir + "/log", "admin.socket = " + filepath.Join(dir, "s"),
		"listener.tcp.default = 127.0.0.1:0", "listener.vmq.clustering = 127.0.0.1:0", "listener.http.default = 127.0.0.1:0",
		"plugins.vmq_passwd = off", "plugins.vmq_acl = off", "log.console = off", "delayed_publish = on", "max_message_size = 8000000",
		"overflow_wait = 60",
	}, lines...)...)
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// group is a declared group whose topic is its name.
type group struct {
	conn *grpc.ClientConn
	name string
}

// declareGroup adds a group that retries at once. s may be nil.
func declareGroup(conn *grpc.ClientConn, name string, s *pb.GroupSettings) group {
	if s == nil {
		s = &pb.GroupSettings{}
	}
	s.RetryDelay = durationpb.New(0)
	_, err := pb.NewGroupServiceClient(conn).AddGroup(context.Background(), &pb.AddGroupRequest{Name: name, Topic: name, Settings: s})
	must(err)
	return group{conn, name}
}

var lastGroup atomic.Int64

func newGroup(s *pb.GroupSettings) group {
	return declareGroup(admin, fmt.Sprint("g", lastGroup.Add(1)), s)
}

func (g group) publish(payloads ...string) {
	for _, payload := range payloads {
		req := &pb.PublishMessageRequest{Topic: g.name, Payload: []byte(payload), Qos: 2}
		_, err := pb.NewMessageServiceClient(g.conn).PublishMessage(context.Background(), req)
		must(err)
	}
}

func (g group) publishNumbers(count int) {
	for i := range count {
		g.publish(fmt.Sprint(i))
	}
}

// figures are the counts of a group. Waiting includes the jobs that wait for a retry.
type figures struct{ Members, Waiting, InFlight, Completed, Dead int }

func (g group) readFigures() (figures, error) {
	list, err := pb.NewGroupServiceClient(g.conn).ShowGroups(context.Background(), &pb.ShowGroupsRequest{Name: g.name})
	if len(list.GetGroups()) != 1 {
		return figures{}, errors.Join(fmt.Errorf("the groups are %v", list), err)
	}
	f := list.GetGroups()[0]
	return figures{int(f.GetMembers()), int(f.GetWaiting() + f.GetRetrying()), int(f.GetInFlight()), int(f.GetCompleted()), int(f.GetDead())}, nil
}

func (g group) awaitFigures(t *testing.T, want figures) {
	t.Helper()
	poll.UntilNil(t, "the figures of the group", func() error {
		got, err := g.readFigures()
		if err == nil && got != want {
			return fmt.Errorf("got %+v, want %+v", got, want)
		}
		return err
	})
}

func (g group) awaitDeadLetters(count int) (letters []*pb.GroupJob) {
	must(poll.Within(poll.Patience, func() error {
		list, err := pb.NewGroupServiceClient(g.conn).ShowDeadLetters(context.Background(), &pb.ShowDeadLettersRequest{Name: g.name})
		if letters = list.GetDeadLetters(); err == nil && len(letters) != count {
			return fmt.Errorf("want %d dead letters, got %v", count, letters)
		}
		return err
	}))
	return letters
}

// running is a call of Run.
type running struct {
	stop  context.CancelFunc
	ended chan struct{}
	err   error
}

// start runs a worker of the group, by default on the shared node. Its handlers have to return when the test ends.
func (g group) start(t *testing.T, cfg worker.Config, handle worker.Handler) *running {
	if cfg.Group = g.name; cfg.Conn == nil && cfg.Broker == (client.Config{}) {
		cfg.Broker = broker
	}
	ctx, stop := context.WithCancel(t.Context())
	r := &running{stop: stop, ended: make(chan struct{})}
	go func() {
		defer close(r.ended)
		r.err = worker.Run(ctx, cfg, handle)
	}()
	t.Cleanup(func() { <-r.ended })
	return r
}

func (r *running) wait(t *testing.T) error {
	t.Helper()
	receive(t, r.ended)
	return r.err
}

func receive[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), poll.Patience)
	defer cancel()
	select {
	case value = <-c:
	case <-ctx.Done():
		t.Fatal("nothing has arrived")
	}
	return value
}

// call is a call of a handler, which returns what the test sends to result.
type call struct {
	*worker.Job
	ctx    context.Context //nolint:containedctx // the test examines it
	result chan<- error
}

// newRemoteHandler returns a handler that the test controls. It ignores the end of its context.
func newRemoteHandler(t *testing.T) (worker.Handler, <-chan call) {
	calls := make(chan call, 100)
	return func(ctx context.Context, job *worker.Job) error {
		result := make(chan error, 1)
		calls <- call{job, ctx, result}
		select {
		case err := <-result:
			return err
		case <-t.Context().Done():
			return worker.Stop(nil)
		}
	}, calls
}
