package membership

import (
	"errors"
	"io"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
)

// This file carries the progress of a leave or a recovery from the node that runs it to the node that was asked.

// sendProgress returns a function that sends the progress of a leave to another node.
func sendProgress(stream grpc.ServerStream) func(*pb.LeaveProgress) {
	return func(p *pb.LeaveProgress) { _ = stream.SendMsg(p) } // a LeaveResponse has the same fields
}

// relayProgress forwards the progress of another node until its stream ends.
func relayProgress(node string, stream grpc.ServerStreamingClient[clusterpb.LeaveResponse], progress func(*pb.LeaveProgress)) error {
	for {
		p := new(pb.LeaveProgress) // has the fields of a LeaveResponse
		err := stream.RecvMsg(p)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return local.FromStatus(node, err)
		}
		progress(p)
	}
}

// milliseconds converts a duration for another node, where 0 is no interval.
func milliseconds(d *durationpb.Duration) uint32 {
	return uint32(min(max(d.AsDuration().Milliseconds(), 1), math.MaxUint32))
}
