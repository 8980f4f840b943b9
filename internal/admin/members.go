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
	"google.golang.org/protobuf/proto"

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
	// failed are the members that did not answer an earlier question of the same call. They are not asked again.
	failed []*pb.NodeFailure
	// isLong is set if the members have work to do, so that PeerTimeout does not apply.
	isLong bool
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

// askNodes sends a request to the members of t at the same time, and returns their answers ordered by name. This node answers with
// local. The others get req as an ordinary call, so req must keep them from asking further nodes, usually with local_only.
//
// If t is a single member, its failure is also the error of askNodes. Of several members, each has its own.
func askNodes[Req, Resp proto.Message](ctx context.Context, s *Server, t target, req Req,
	local func(context.Context, Req) (Resp, error),
) ([]fanout.Answer[Resp], error) {
	ask := func(name string) (Resp, error) { return askNode(ctx, s, t, name, req, local) }
	switch name := cmp.Or(t.node, s.cfg.Name); {
	case t.all && t.node != "":
		return nil, invalidArgument("all", "specify either one node or all nodes, not both")
	case t.all:
		answers := fanout.Ask(s.listNodes(t), ask)
		return answers, findUsageError(answers)
	case !slices.Contains(s.listNodes(t), name):
		return nil, newUnknownNodeError(name)
	default:
		resp, err := ask(name)
		return []fanout.Answer[Resp]{{Node: name, Value: resp, Err: err}}, err
	}
}

// listNodes returns the sorted names of this node and of the others that t allows.
func (s *Server) listNodes(t target) []string {
	listOthers := s.cfg.Peers.Names
	if t.skipsWitnesses {
		listOthers = s.cfg.Peers.DataNames
	}
	others := slices.DeleteFunc(listOthers(), func(name string) bool { return name == s.cfg.Name })
	return slices.Sorted(slices.Values(append(others, s.cfg.Name)))
}

func newUnknownNodeError(name string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNKNOWN, "the cluster has no node named "+name, "node", name)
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

// askNode is askNodes for the member with a name, which may be this node. Of t, it uses only failed and isLong.
func askNode[Req, Resp proto.Message](ctx context.Context, s *Server, t target, name string, req Req,
	local func(context.Context, Req) (Resp, error),
) (none Resp, _ error) {
	if name == s.cfg.Name {
		return local(ctx, req)
	}
	if i := slices.IndexFunc(t.failed, func(f *pb.NodeFailure) bool { return f.GetNode() == name }); i >= 0 {
		return none, errors.New(t.failed[i].GetMessage())
	}
	if !t.isLong {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.cfg.PeerTimeout())
		defer cancel()
	}
	conn, err := s.cfg.Peers.Conn(ctx, name)
	if err != nil {
		return none, toStatus(apierror.New(pb.ErrorReason_ERROR_REASON_NODE_DOWN, fmt.Sprintf("%s cannot be reached: %v", name, err), "node", name))
	}
	resp := none.ProtoReflect().New().Interface().(Resp)
	if err := conn.Invoke(ctx, s.methods[proto.MessageName(req)], req, resp); isOutdated(err) {
		return none, toStatus(err)
	} else if err != nil {
		return none, err
	}
	return resp, nil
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
