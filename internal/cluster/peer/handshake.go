package peer

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	grpcpeer "google.golang.org/grpc/peer"

	"github.com/mqadmin/mqadmin/internal/base/steady"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Kind is the purpose of a connection between two nodes. Each kind has connections of its own, so
// that a long snapshot never delays a message.
type Kind byte

// The kinds of connection. Numbers are on the wire.
const (
	// KindRaft carries the Raft log, heartbeats and snapshots.
	KindRaft Kind = 1
	// KindGRPC carries calls: forwarded metadata commands, admin calls to other nodes, hand-over
	// of queues, and discovery before a join.
	KindGRPC Kind = 2
	// KindLink carries messages, in the frames of codec.go.
	KindLink Kind = 3
	// KindReplica carries the log of a message store, from its node to the holder of its replica.
	KindReplica Kind = 4
	// KindWatch carries nothing. Its end shows that the process of the acceptor has ended; see watch.go.
	KindWatch Kind = 5
)

// Identity is the description of a node that every handshake sends and proves.
type Identity struct {
	Node message.NodeID
	// Name is the configured node name, name@host.
	Name       string
	Cluster    message.ClusterID
	Generation message.Generation
	// Incarnation counts the starts of the node. It must grow with each start, because the
	// sequences of frames begin with it.
	Incarnation uint32
	// Version is the version of the program, for the text of a refusal. `cluster show` prints the one in the
	// metadata.
	Version string
	// Address is the advertised host:port of the cluster port.
	Address string
}

// LogValue logs the name and the id of the node.
func (i Identity) LogValue() slog.Value {
	return slog.GroupValue(slog.String("name", i.Name), slog.String("id", i.Node.String()))
}

// Member is one node of the cluster, as recorded in the metadata.
type Member struct {
	ID      message.NodeID
	Name    string
	Address string
}

// AuthType names the handshake. With it an Identity is the credentials.AuthInfo of gRPC calls.
func (Identity) AuthType() string { return "mqadmin-peer" }

// CallerFrom returns the caller of the gRPC call that ctx belongs to; false for calls that did not
// come through a Port.
func CallerFrom(ctx context.Context) (Identity, bool) {
	p, ok := grpcpeer.FromContext(ctx)
	if !ok {
		return Identity{}, false
	}
	id, ok := p.AuthInfo.(Identity)
	return id, ok
}

// The handshake inside TLS is one record in each direction: a preamble of fixed size, whose layout
// is the same in all versions, a proof of the whole record, and a body. Before the proof is
// checked, only the magic and the length of the body are read.
const (
	magic        = "mqadmin\x01"
	preambleSize = 56
	proofSize    = sha256.Size
	// maxBody bounds the bytes read from an unauthenticated node: three strings of at most 255
	// bytes, and room for fields of later versions.
	maxBody = 2048

	labelDialer   = "mqadmin peer dialer"
	labelAcceptor = "mqadmin peer acceptor"
	// labelExporter binds the proofs to one TLS session, so that a relay cannot use them (RFC 8446
	// §7.5).
	labelExporter = "EXPORTER-mqadmin-peer"
)

// preamble is the first part of a record, integers big endian.
type preamble struct {
	Magic            [len(magic)]byte
	Kind             byte // the Kind from the dialer, the status from the acceptor
	Flags            byte
	Versions         versionRange
	BodySize         uint16
	Node, Target     message.NodeID
	Cluster          message.ClusterID
	Generation       uint32
	Incarnation      uint32
	GenerationRandom uint64
}

// offBody is the offset of BodySize, the only field that is read before the proof is checked.
const offBody = 14

// flagAnyCluster is set by a dialer in search of a cluster to join.
const flagAnyCluster = 0x01

// versionRange is the range of protocol versions that a node supports, both ends included. Raise
// max when frames change, and min when support for an old format ends.
type versionRange struct{ Min, Max uint16 }

// overlaps reports whether there is a version in both ranges.
func (v versionRange) overlaps(o versionRange) bool { return v.Min <= o.Max && o.Min <= v.Max }

func (v versionRange) String() string {
	if v.Min == v.Max {
		return fmt.Sprintf("version %d", v.Min)
	}
	return fmt.Sprintf("versions %d to %d", v.Min, v.Max)
}

// hello is the content of one handshake record.
type hello struct {
	kind       byte // Kind, or status
	anyCluster bool
	versions   versionRange
	target     message.NodeID // expected at the other end, 0 when unknown
	id         Identity
	process    uint64         // Port.start of the sender; 0 from a node that is too old
	clock      steady.Reading // follows process; zero from versions that do not send it
}

// handshake holds the secrets that prove one TLS session.
type handshake struct {
	secret   Secret
	exporter []byte
}

func newHandshake(s Secret, conn *tls.Conn) (handshake, error) {
	state := conn.ConnectionState()
	ekm, err := state.ExportKeyingMaterial(labelExporter, nil, 32)
	if err != nil {
		return handshake{}, fmt.Errorf("deriving keying material: %w", err)
	}
	return handshake{s, ekm}, nil
}

// computeProof returns the HMAC over the role of the sender (label), the TLS session, the earlier
// proof, and the record.
func (s handshake) computeProof(label string, former, preamble, body []byte) []byte {
	key := s.secret.key()
	m := hmac.New(sha256.New, key[:])
	for _, part := range [][]byte{[]byte(label), s.exporter, former, preamble, body} {
		var n [4]byte
		binary.BigEndian.PutUint32(n[:], uint32(len(part)))
		m.Write(n[:])
		m.Write(part)
	}
	return m.Sum(nil)
}

// writeHello sends h in one record and returns its proof.
func (s handshake) writeHello(w io.Writer, label string, former []byte, h hello) ([]byte, error) {
	var body []byte
	for _, f := range []string{h.id.Name, h.id.Version, h.id.Address} {
		f = f[:min(len(f), 255)]
		body = append(append(body, byte(len(f))), f...)
	}
	if h.process != 0 {
		body = binary.BigEndian.AppendUint64(body, h.process)
		if h.clock.Origin != 0 {
			body = h.clock.AppendTo(body)
		}
	}
	pre := preamble{
		Magic: [len(magic)]byte([]byte(magic)), Kind: h.kind, Versions: h.versions, BodySize: uint16(len(body)),
		Node: h.id.Node, Target: h.target, Cluster: h.id.Cluster, Incarnation: h.id.Incarnation,
		Generation: h.id.Generation.Number, GenerationRandom: h.id.Generation.Random,
	}
	if h.anyCluster {
		pre.Flags |= flagAnyCluster
	}
	p, err := binary.Append(nil, binary.BigEndian, &pre)
	if err != nil {
		return nil, err
	}
	proof := s.computeProof(label, former, p, body)
	_, err = w.Write(slices.Concat(p, proof, body))
	return proof, err
}

// record is a handshake record whose proof is not checked yet.
type record struct{ preamble, proof, body []byte }

// readRecord reads one record. A malformed one is ErrProtocol.
func readRecord(r io.Reader) (record, error) {
	var head [preambleSize + proofSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return record{}, err
	}
	rec := record{preamble: head[:preambleSize], proof: head[preambleSize:]}
	if !bytes.Equal(rec.preamble[:len(magic)], []byte(magic)) {
		return record{}, fmt.Errorf("invalid start of handshake: %w", ErrProtocol)
	}
	n := int(binary.BigEndian.Uint16(rec.preamble[offBody:]))
	if n > maxBody {
		return record{}, fmt.Errorf("handshake of %d bytes: %w", n, ErrProtocol)
	}
	rec.body = make([]byte, n)
	_, err := io.ReadFull(r, rec.body)
	return rec, err
}

func (s handshake) isProven(rec record, label string, former []byte) bool {
	return hmac.Equal(rec.proof, s.computeProof(label, former, rec.preamble, rec.body))
}

// readHello reads one record, checks its proof, and decodes it afterwards. A wrong proof is ErrCookie.
func (s handshake) readHello(r io.Reader, label string, former []byte) (hello, error) {
	rec, err := readRecord(r)
	if err != nil {
		return hello{}, err
	}
	if !s.isProven(rec, label, former) {
		return hello{}, ErrCookie
	}
	return decodeHello(rec.preamble, rec.body)
}

// decodeHello decodes a record with a correct proof. Bytes behind the known fields are ignored:
// they are fields of a later version.
func decodeHello(p, body []byte) (hello, error) {
	var pre preamble
	if _, err := binary.Decode(p, binary.BigEndian, &pre); err != nil {
		return hello{}, err
	}
	h := hello{
		kind: pre.Kind, anyCluster: pre.Flags&flagAnyCluster != 0, versions: pre.Versions, target: pre.Target,
		id: Identity{
			Node: pre.Node, Cluster: pre.Cluster, Incarnation: pre.Incarnation,
			Generation: message.Generation{Number: pre.Generation, Random: pre.GenerationRandom},
		},
	}
	for _, f := range []*string{&h.id.Name, &h.id.Version, &h.id.Address} {
		if len(body) == 0 || len(body) < 1+int(body[0]) {
			return hello{}, fmt.Errorf("handshake is truncated: %w", ErrProtocol)
		}
		end := 1 + int(body[0])
		*f, body = string(body[1:end]), body[end:]
	}
	if len(body) >= 8 {
		h.process, h.clock = binary.BigEndian.Uint64(body), steady.DecodeReading(body[8:])
	}
	return h, nil
}

// A rolling upgrade is supported from the previous release only. The handshake refuses older nodes.

const (
	// PreviousRelease is the oldest release that can run in one cluster with this one.
	PreviousRelease = "0.9.0"
	// previousProtocol is the highest protocol version of PreviousRelease. All earlier releases have lower ones.
	previousProtocol = 7
	// currentProtocol is the highest protocol version of this release. Each release has its own, even if no frame has
	// changed, so that the next one can tell it from PreviousRelease.
	currentProtocol = 8
	// upgradeAdvice is the remedy for a node that is older than PreviousRelease.
	upgradeAdvice = "upgrade the older nodes to release " + PreviousRelease + " one at a time, or stop them all and upgrade them together"
)

// errTooOld is the ErrVersion for a node that is older than PreviousRelease.
var errTooOld = fmt.Errorf("node is too old: %w", ErrVersion)

func supportedVersions() versionRange { return versionRange{previousProtocol, currentProtocol} }

// limitTo removes the versions above highest, unless that is 0.
func (v versionRange) limitTo(highest uint16) versionRange {
	if highest == 0 {
		return v
	}
	return versionRange{min(v.Min, highest), min(v.Max, highest)}
}

func (h hello) isTooOld() bool { return h.versions.Max < previousProtocol }

func newTooOldError(h hello) error {
	text := fmt.Sprintf("node %s runs version %s, which is too old to work with this node: %s", h.id.Name, h.id.Version, upgradeAdvice)
	return &refusedError{reason: errTooOld, text: text, other: h.id}
}

// FindOldNode returns the other node if err is the refusal of a node that is older than PreviousRelease.
func FindOldNode(err error) (Identity, bool) {
	if e, ok := errors.AsType[*refusedError](err); ok && errors.Is(e, errTooOld) {
		return e.other, true
	}
	return Identity{}, false
}

// addUpgradeAdvice changes the refusal for a node that is too old. That node logs no other text of the answer than the version.
func (h *hello) addUpgradeAdvice() { h.id.Version += "; " + upgradeAdvice }

// AskRelease is Greet, and also reports whether the node runs PreviousRelease.
func (p *Port) AskRelease(ctx context.Context, address string) (id Identity, isPrevious bool, err error) {
	c, err := p.dialNode(ctx, KindGRPC, address, 0, true)
	if err != nil {
		return Identity{}, false, err
	}
	c.abort()
	return c.peer, c.isPreviousRelease, nil
}

// Every handshake carries the steady clocks of both nodes, so they agree before any stored time crosses the connection.

// readClock returns the zero Reading if the port has no clock.
func (p *Port) readClock() steady.Reading {
	if p.cfg.Clock == nil {
		return steady.Reading{}
	}
	return p.cfg.Clock.Read()
}

// compareClock adjusts this node's clock to that in the record of a member, which was written after notBefore.
func (p *Port) compareClock(own Identity, h hello, notBefore time.Time) {
	if p.cfg.Clock != nil && own.Cluster != 0 && h.id.Cluster == own.Cluster {
		p.cfg.Clock.Compare(h.id.Name, h.clock, time.Since(notBefore))
	}
}

// CompareClocks makes a handshake with each member. It returns when all have answered or failed.
func (p *Port) CompareClocks(ctx context.Context) {
	var wg sync.WaitGroup
	for id, l := range *p.links.Load() {
		wg.Go(func() {
			// The link reports a member that is unreachable, and compares the clocks when it returns.
			if c, err := p.dialNode(ctx, KindGRPC, l.dialAddress(), id, false); err == nil {
				c.abort()
			}
		})
	}
	wg.Wait()
}
