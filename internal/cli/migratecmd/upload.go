package migratecmd

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminclient "github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// requestBytes keeps a request well below the admin API's limit of 1 MiB.
const requestBytes = 512 << 10

// upload is a call of ImportQueue.
type upload struct {
	stream   grpc.BidiStreamingClient[pb.ImportQueueRequest, pb.ImportQueueResponse]
	cancel   context.CancelFunc
	onStored func(*pb.ImportQueueResponse)
}

// openUpload ends any earlier upload for the session, so that a delayed request of another run stores nothing.
func (in *importer) openUpload(ctx context.Context, s *session, t *tally) (*upload, error) {
	if node := s.imported.GetNode(); node != "" {
		ctx = adminclient.OnNode(ctx, node)
	}
	ctx, cancel := context.WithCancel(command.Unrecorded(ctx))
	stream, err := pb.NewQueueServiceClient(in.conn).ImportQueue(ctx)
	u := &upload{stream: stream, cancel: cancel, onStored: func(r *pb.ImportQueueResponse) {
		in.addOutcomes(t, pb.ImportOutcome_IMPORT_OUTCOME_CREATED, int(r.GetCreated()))
		in.addOutcomes(t, pb.ImportOutcome_IMPORT_OUTCOME_UNCHANGED, int(r.GetUnchanged()))
	}}
	if err == nil {
		err = u.call(&pb.ImportQueueRequest{ClientId: s.id.ClientID, Mountpoint: s.id.Mountpoint})
	}
	if err != nil {
		cancel()
		return nil, err
	}
	return u, nil
}

// store returns when the packets are durable in the cluster.
func (u *upload) store(packets []*pb.ImportedPacket) error {
	for len(packets) > 0 {
		var requests []*pb.ImportQueueRequest
		first := packets[0]
		for ; len(first.Payload) > requestBytes; first.Payload = first.Payload[requestBytes:] {
			requests = append(requests, &pb.ImportQueueRequest{PayloadPart: first.Payload[:requestBytes]})
		}
		n := 1
		for size := proto.Size(first); n < len(packets) && size+proto.Size(packets[n]) <= requestBytes; n++ {
			size += proto.Size(packets[n])
		}
		if err := u.call(append(requests, &pb.ImportQueueRequest{Packets: packets[:n]})...); err != nil {
			return err
		}
		packets = packets[n:]
	}
	return nil
}

// call sends requests, and waits for the response to the last one.
func (u *upload) call(requests ...*pb.ImportQueueRequest) error {
	watchdog := time.AfterFunc(patience, u.cancel)
	defer watchdog.Stop()
	for _, req := range requests {
		if err := u.stream.Send(req); err != nil && !errors.Is(err, io.EOF) { // after EOF, Recv returns the cause
			return err
		}
		watchdog.Reset(patience)
	}
	resp, err := u.stream.Recv()
	if isInTime := watchdog.Stop(); !isInTime {
		return errors.New("the cluster has not responded for a minute")
	}
	if err == nil {
		u.onStored(resp)
	}
	return err
}

// close waits for the end of the call, so that the audit log does not show it as canceled.
func (u *upload) close() {
	if u.stream.CloseSend() == nil {
		_ = u.call() // every packet has its response or its error
	}
	u.cancel()
}
