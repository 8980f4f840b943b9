package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminclient "github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const (
	// window is the Receive Maximum with which a queue is read.
	window = 100
	// patience is how long either broker may be silent while it owes a response.
	patience = time.Minute
	// linger is how long a relay waits for messages that may still come. It does not decide that a queue is empty.
	linger = time.Second
)

// relay passes the packets of one connection from the old broker to the cluster. It acknowledges a packet only after the cluster
// has stored its effect, so it can be killed at any point.
type relay struct {
	client *client
	store  func([]*pb.ImportedPacket) error
	// expected is the number of entries for which the relay lingers. It leaves any beyond limit unacknowledged.
	expected, limit int64
	// isRenumbered: the old broker is a VerneMQ before 1.8, which must get no PUBCOMP for an exchange of an earlier connection.
	isRenumbered bool

	taken      int64           // entries of the old queue: messages, and exchanges that lacked only their PUBREL
	stored     int64           // those of them that the cluster has confirmed
	releases   int64           // those of them that were only a PUBREL
	skipped    int64           // QoS 0 messages
	unreleased map[uint16]bool // QoS 2 messages of this connection whose PUBREL has not arrived
	unanswered map[uint16]bool // exchanges that stay in the old queue; see isRenumbered
	acks       []packet.Packet // for the batch
	batch      []*pb.ImportedPacket
	batchBytes int
}

// run returns when the old broker has processed all acknowledgements, and sends nothing more.
func (r *relay) run() error {
	r.unreleased, r.unanswered = map[uint16]bool{}, map[uint16]bool{}
	for {
		isIdle, err := r.runRound()
		switch {
		case err != nil:
			return err
		case !isIdle:
		case len(r.unreleased) > 0:
			if hasInput := r.awaitInput(patience); !hasInput {
				return errors.New("the old broker does not answer PUBREC")
			}
		case r.taken >= min(r.expected, r.limit):
			return nil
		default:
			if hasInput := r.awaitInput(linger); !hasInput {
				return nil
			}
		}
	}
}

// runRound sends PINGREQ, and handles all packets up to PINGRESP. These include mosquitto's reaction to all earlier acknowledgements.
func (r *relay) runRound() (isIdle bool, _ error) {
	if err := r.send(&packet.Pingreq{}); err != nil {
		return false, err
	}
	for isIdle = true; ; {
		r.client.SetReadDeadline(time.Now().Add(patience))
		next, err := r.client.Receive()
		if err != nil {
			return false, fmt.Errorf("%w by the old broker: %w", errClosed, err)
		}
		switch p := next.(type) {
		case *packet.Pingresp:
			return isIdle, r.flushBatch()
		case *packet.Disconnect:
			return false, fmt.Errorf("the old broker ended the connection: %s", p.Reason)
		case *packet.Publish:
			r.addPublish(p)
		case *packet.Ack:
			if p.Kind == packet.TypePubrel {
				r.addPubrel(p.PacketID)
			}
		}
		isIdle = isIdle && len(r.batch) == 0
		if r.batchBytes >= requestBytes {
			if err := r.flushBatch(); err != nil {
				return false, err
			}
		}
	}
}

func (r *relay) addPublish(p *packet.Publish) {
	delete(r.unanswered, p.PacketID) // VerneMQ has overwritten that exchange
	ack := &packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID}
	switch {
	case r.taken >= r.limit, r.unreleased[p.PacketID]: // VerneMQ resends to MQTT 3 clients after its retry_interval
		return
	case p.QoS == 0:
		r.skipped++
		return
	case p.QoS == 2:
		r.unreleased[p.PacketID] = true
		ack.Kind = packet.TypePubrec
	}
	r.acks = append(r.acks, ack)
	imported := &pb.ImportedPacket{
		PacketId: uint32(p.PacketID), Topic: p.Topic, Payload: p.Payload, Qos: uint32(p.QoS), Dup: p.Dup, Retain: p.Retain,
		Properties: convertProperties(p.Properties), SubscriptionIds: p.SubscriptionIDs, Renumbered: r.isRenumbered,
	}
	if p.HasExpiry {
		imported.Expiry = max(p.Expiry, 1)
	}
	r.taken++
	r.batch, r.batchBytes = append(r.batch, imported), r.batchBytes+len(p.Topic)+len(p.Payload)
}

func (r *relay) addPubrel(pid uint16) {
	isResumed := !r.unreleased[pid]
	if isResumed {
		r.taken++
		r.releases++
	}
	if isResumed && r.isRenumbered {
		r.unanswered[pid] = true
	} else {
		r.acks = append(r.acks, &packet.Ack{Kind: packet.TypePubcomp, PacketID: pid})
	}
	delete(r.unreleased, pid)
	r.batch = append(r.batch, &pb.ImportedPacket{PacketId: uint32(pid), Pubrel: true})
}

// flushBatch stores the packets, and then acknowledges them.
func (r *relay) flushBatch() error {
	if len(r.batch) == 0 {
		return nil
	}
	if err := r.store(r.batch); err != nil {
		return err
	}
	acks := r.acks
	r.stored, r.acks = r.taken, nil
	r.batch, r.batchBytes = nil, 0
	return r.send(acks...)
}

func (r *relay) send(packets ...packet.Packet) error {
	r.client.SetWriteDeadline(time.Now().Add(patience))
	if err := r.client.Send(packets...); err != nil {
		return fmt.Errorf("%w by the old broker: %w", errClosed, err)
	}
	return nil
}

// awaitInput reports whether a packet or the end of the connection arrives in time.
func (r *relay) awaitInput(wait time.Duration) bool {
	r.client.SetReadDeadline(time.Now().Add(wait))
	return !errors.Is(r.client.AwaitInput(), os.ErrDeadlineExceeded)
}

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

// convertProperties returns the properties of a message as the admin API expects them.
func convertProperties(p *message.Properties) *pb.MessageProperties {
	if p == nil {
		return nil
	}
	out := &pb.MessageProperties{ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData}
	if p.HasFormat {
		out.PayloadFormat = new(uint32(p.PayloadFormat))
	}
	if p.ContentType != "" || p.EmptyContentType {
		out.ContentType = new(p.ContentType)
	}
	for _, u := range p.User {
		out.UserProperties = append(out.UserProperties, &pb.UserProperty{Name: u.Name, Value: u.Value})
	}
	return out
}
