package worker

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// producerExpiry is the time in seconds for which the session of a producer outlasts its connection.
const producerExpiry = 3600

const producerEnded = "the node has ended the connection of the producer"

// Producer is a connection of a durable MQTT session within the process, which publishes at QoS 2. Its caller keeps the state of the
// exchanges, so failover treats it like any other publisher. One goroutine may write while another one reads.
type Producer struct {
	// ClientID names the session, and IsResumed says that it has existed before.
	ClientID  string
	IsResumed bool

	secret []byte
	conn   *packet.ClientConn
	closed latch.Latch

	unwritten []byte
	checker   packet.Decoder

	mu       sync.Mutex // guards the map receipts
	receipts map[uint16]*session.Receipt
}

// OpenProducer opens or continues the session that a secret identifies. ctx limits only this call.
func (h *Host) OpenProducer(ctx context.Context, mountpoint, username string, secret []byte) (*Producer, error) {
	if err := h.CheckReady(); err != nil {
		return nil, err
	}
	name := sha256.Sum256(secret) // others can see the client id, and must not continue the session
	p := &Producer{
		ClientID: message.ProducerPrefix + hex.EncodeToString(name[:12]), secret: secret, receipts: map[uint16]*session.Receipt{},
		checker: packet.Decoder{Version: packet.V5},
	}
	nc := h.Dial(&session.Listener{
		Name: "producer", Type: "worker", Mountpoint: mountpoint, AllowedVersions: []byte{packet.V5},
		Traits: session.Traits{IsTrusted: true, IsMovable: true, AcksOutOfOrder: true, FindReceipt: p.findReceipt},
	}, p.closed.Close)
	p.conn = packet.NewClientConn(nc, packet.V5, 16<<10)
	defer context.AfterFunc(ctx, func() { p.conn.Close() })()
	ack, err := p.conn.Connect(&packet.Connect{
		Version: packet.V5, ClientID: p.ClientID, Username: username, HasUsername: true,
		SessionExpiry: producerExpiry, HasSessionExpiry: true, ReceiveMaximum: 1, RequestProblem: true,
	})
	err = replaceReadError(err, producerEnded)
	if err == nil && ack.Reason.Failed() {
		err = fmt.Errorf("the node refused the session: %s", cmp.Or(ack.ReasonString, ack.Reason.String()))
	}
	if err != nil {
		p.Abort()
		return nil, cmp.Or(ctx.Err(), err)
	}
	p.IsResumed = ack.SessionPresent
	return p, nil
}

func (p *Producer) add(next packet.Packet) { p.unwritten = packet.Append(p.unwritten, packet.V5, next) }

// Publish adds a PUBLISH to the next Flush, unless it is invalid. The job's ID follows from the sequence number and the time, so
// that a repeat has the same one on any node. It includes the secret, so that no producer can choose the ID of another one's job.
func (p *Producer) Publish(job *packet.Publish, sequence uint64, at time.Time) error {
	start := len(p.unwritten)
	p.add(job)
	if decoded, _, err := p.checker.Decode(p.unwritten[start:]); err != nil || decoded == nil { // it would end the connection
		p.unwritten = p.unwritten[:start]
		return cmp.Or(err, errors.New("the job cannot be encoded"))
	}
	var input [64]byte
	digest := sha256.Sum256(binary.BigEndian.AppendUint64(append(input[:0], p.secret...), sequence))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.receipts[job.PacketID] = &session.Receipt{
		JobID: message.JobID{UnixMicro: at.UnixMicro(), Digest: binary.BigEndian.Uint64(digest[:])},
		Key:   message.KeyResult{IsUnchecked: job.Dup && job.Properties.FindJobKey() != ""}, // the session does not keep the first verdict
	}
	return nil
}

// Release adds a PUBREL to the next Flush.
func (p *Producer) Release(packetID uint16) {
	p.add(&packet.Ack{Kind: packet.TypePubrel, PacketID: packetID})
}

// Flush waits while the session reads nothing, for example because a group is full.
func (p *Producer) Flush() error {
	const maxKept = 2 << 20
	_, err := p.conn.Write(p.unwritten)
	p.unwritten = p.unwritten[:0]
	if cap(p.unwritten) > maxKept {
		p.unwritten = nil
	}
	return err
}

func (p *Producer) findReceipt(packetID uint16) *session.Receipt {
	p.mu.Lock()
	defer p.mu.Unlock()
	if receipt := p.receipts[packetID]; receipt != nil {
		return receipt
	}
	return &session.Receipt{} // the caller has used a slot twice
}

// TakeReceipt returns the receipt of a job that has got its PUBREC.
func (p *Producer) TakeReceipt(packetID uint16) (receipt session.Receipt) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found := p.receipts[packetID]; found != nil {
		receipt = *found
	}
	delete(p.receipts, packetID)
	return receipt
}

// Receive waits for packets, and returns all that have arrived. They are valid after an error too.
func (p *Producer) Receive() (packets []packet.Packet, err error) {
	next, err := p.conn.Receive()
	for ; next != nil; next, err = p.conn.ReceiveBuffered() {
		if d, isEnd := next.(*packet.Disconnect); isEnd {
			return packets, fmt.Errorf("%s: %s", producerEnded, cmp.Or(d.ReasonString, d.Reason.String()))
		}
		packets = append(packets, next)
	}
	return packets, replaceReadError(err, producerEnded)
}

// EndSession asks the node to delete the session, and to close the connection.
func (p *Producer) EndSession() error {
	p.add(&packet.Disconnect{HasSessionExpiry: true})
	return p.Flush()
}

// Abort closes the connection, and waits for its end. The caller of OpenProducer has to call it.
func (p *Producer) Abort() {
	p.conn.Close()
	<-p.closed.Done()
}
