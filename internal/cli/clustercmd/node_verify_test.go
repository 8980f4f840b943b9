package clustercmd

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// verifyingNode answers each call with the next state, and repeats the last one. With nil it is restarting.
type verifyingNode struct {
	grpc.ClientConnInterface
	states []*pb.VerifiedPart
}

func (n *verifyingNode) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	part := n.states[0]
	if n.states = n.states[min(1, len(n.states)-1):]; part == nil {
		return nil, io.ErrClosedPipe
	}
	return &verifyStream{unread: []*pb.VerifyNodeResponse{
		{Event: &pb.VerifyNodeResponse_Progress{Progress: &pb.VerifyProgress{DoneBytes: 3, TotalBytes: 7}}},
		{Event: &pb.VerifyNodeResponse_Result{Result: &pb.VerifyResult{Node: "n", Parts: []*pb.VerifiedPart{part}}}},
	}}, nil
}

type verifyStream struct {
	grpc.ClientStream
	unread []*pb.VerifyNodeResponse
}

func (*verifyStream) SendMsg(any) error { return nil }
func (*verifyStream) CloseSend() error  { return nil }

func (s *verifyStream) RecvMsg(m any) error {
	if len(s.unread) == 0 {
		return io.EOF
	}
	m.(*pb.VerifyNodeResponse).Event, s.unread = s.unread[0].GetEvent(), s.unread[1:]
	return nil
}

func TestVerify(t *testing.T) {
	intact, damaged := &pb.VerifiedPart{Name: "messages"}, &pb.VerifiedPart{Name: "messages", Problem: "wrong checksum", Damaged: true}
	for want, c := range map[string]struct {
		states     []*pb.VerifiedPart
		code       int
		isTerminal bool
	}{
		"intact":     {[]*pb.VerifiedPart{intact}, 0, true},
		"repaired":   {[]*pb.VerifiedPart{damaged, nil, damaged, intact}, 0, false},
		"damaged":    {[]*pb.VerifiedPart{damaged, nil}, 8, false},
		"unreadable": {[]*pb.VerifiedPart{{Name: "messages", Problem: "input/output error"}}, 8, false},
	} {
		f, out, stderr := clitest.Factory(t, &clitest.API{})
		node := &verifyingNode{states: c.states}
		f.IO.ErrTTY, f.Dial = c.isTerminal, func(context.Context) (grpc.ClientConnInterface, error) { return node, nil }
		synctest.Test(t, func(t *testing.T) {
			err := clitest.Execute(t, newVerify(f))
			if command.ExitCode(err) != c.code || !strings.Contains(out.String(), want) || strings.Contains(stderr.String(), "bytes") != c.isTerminal {
				t.Errorf("%s: %v\n%s%s", want, err, out, stderr)
			}
		})
	}
}
