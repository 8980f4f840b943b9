package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// target says which members a call is about: this one, another, or all.
type target struct {
	node string
	all  bool
	// skipsWitnesses limits all to this node and the data nodes.
	skipsWitnesses bool
}

// allDataNodes is the target of a question about clients or messages, which has a complete answer while a witness is down.
func allDataNodes() target { return target{all: true, skipsWitnesses: true} }

// omitFailedWitnesses removes the errors of other nodes that are witnesses. A sum over clients or messages is complete without them.
func omitFailedWitnesses[T any](s *Server, answers []fanout.Answer[T]) []fanout.Answer[T] {
	return slices.DeleteFunc(answers, func(a fanout.Answer[T]) bool {
		return a.Err != nil && a.Node != s.cfg.Name && !slices.Contains(s.cfg.Peers.DataNames(), a.Node)
	})
}

// isUnreachable reports whether a member could not be asked.
func isUnreachable(err error) bool {
	c := status.Code(err)
	return c == codes.Unavailable || c == codes.DeadlineExceeded
}

// isOutdated reports whether a member has answered that its version does not have a call.
func isOutdated(err error) bool { return status.Code(err) == codes.Unimplemented }

// members runs one question on the members of a target.
type members[T any] struct {
	s      *Server
	local  func(context.Context) (T, error)
	remote func(context.Context, grpc.ClientConnInterface) (T, error)
	// failed are the members that did not answer an earlier question of the same call. They are not asked again.
	failed []*pb.NodeFailure
	// isLong: the members have work to do, so PeerTimeout does not apply.
	isLong bool
}

// ask asks the members of t at the same time. A single member's failure is the
// call's; of several, each has its own. Answers are ordered by name.
func (m members[T]) ask(ctx context.Context, t target) ([]fanout.Answer[T], error) {
	if t.all && t.node != "" {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "specify either one node or all nodes, not both", "argument", "all")
	}
	var names []string
	if m.s.cfg.Peers != nil {
		list := m.s.cfg.Peers.Names
		if t.skipsWitnesses {
			list = m.s.cfg.Peers.DataNames
		}
		names = slices.DeleteFunc(list(), func(n string) bool { return n == m.s.cfg.Name })
	}
	if !t.all {
		name := cmp.Or(t.node, m.s.cfg.Name)
		if name != m.s.cfg.Name && !slices.Contains(names, name) {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, "the cluster has no node named "+name, "node", name)
		}
		a := m.askOne(ctx, name, name == m.s.cfg.Name)
		return []fanout.Answer[T]{a}, a.Err
	}
	names = append(names, m.s.cfg.Name)
	slices.Sort(names)
	out := fanout.Ask(names, func(name string) (T, error) {
		a := m.askOne(ctx, name, name == m.s.cfg.Name)
		return a.Value, a.Err
	})
	return out, findUsageError(out)
}

// findUsageError returns the error of an argument that no member has accepted. Such a call has not failed partially.
func findUsageError[T any](answers []fanout.Answer[T]) (err error) {
	for _, a := range answers {
		if a.Err == nil {
			return nil
		}
		if err == nil && status.Code(a.Err) == codes.InvalidArgument {
			err = a.Err
		}
	}
	return err
}

// askOne asks one member, this one itself.
func (m members[T]) askOne(ctx context.Context, name string, self bool) fanout.Answer[T] {
	a := fanout.Answer[T]{Node: name}
	if self {
		a.Value, a.Err = m.local(ctx)
		return a
	}
	if i := slices.IndexFunc(m.failed, func(f *pb.NodeFailure) bool { return f.GetNode() == name }); i >= 0 {
		a.Err = errors.New(m.failed[i].GetMessage())
		return a
	}
	if !m.isLong {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.s.cfg.PeerTimeout())
		defer cancel()
	}
	conn, err := m.s.cfg.Peers.Conn(ctx, name)
	if err != nil {
		a.Err = toStatus(apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("%s cannot be reached: %v", name, err), "node", name))
		return a
	}
	if a.Value, a.Err = m.remote(ctx, conn); isOutdated(a.Err) {
		a.Err = toStatus(a.Err)
	}
	return a
}

// followStream gives fn the answers of another member to a streaming call, until they end. It fails when
// the first one does not arrive within PeerTimeout.
func followStream[T any](ctx context.Context, s *Server, name string,
	call func(context.Context, grpc.ClientConnInterface) (grpc.ServerStreamingClient[T], error), fn func(*T) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := s.cfg.PeerTimeout()
	silence := time.AfterFunc(limit, func() { cancel(fmt.Errorf("%w within %s", query.ErrSilent, limit)) })
	defer silence.Stop()
	conn, err := s.cfg.Peers.Conn(ctx, name)
	if err != nil {
		return err
	}
	stream, err := call(ctx, conn)
	for err == nil {
		var answer *T
		if answer, err = stream.Recv(); err == nil {
			silence.Stop()
			err = fn(answer)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(cause, query.ErrSilent) {
		return cause
	}
	return err
}
