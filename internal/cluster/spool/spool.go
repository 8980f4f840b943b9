// Package spool stores messages for unreachable nodes in the message store, up to a size
// limit per node.
package spool

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Config has the parts and limits of a Spool.
type Config struct {
	Self  message.NodeID
	Store *msgstore.Store
	// Sessions is as in NewReader.
	Sessions Sessions
	Max      int64 // bytes for one node (cluster_spool_max_bytes)
	// Drops reports whether messages that do not fit are dropped (cluster_spool_full = drop).
	Drops func() bool
	// Losses counts the dropped messages; nil counts none.
	Losses  *loss.Ledger
	Metrics *metrics.Registry
	Logger  *slog.Logger
}

// Spool is the peer.Spool of the cluster port. It has a log for each node.
type Spool struct {
	Config
	*Reader

	dropped, refused *metrics.Counter

	mu sync.Mutex
	by map[message.NodeID]*backlog
}

// backlog is how much waits for one node.
type backlog struct {
	bytes int64
	steps []step // oldest first; with the running appends, their bytes make the sum
	// truncated is the highest sequence that Truncate has got.
	truncated uint64
	told      int // the share of the limit that the log has spoken of, in percent
	// isMeasured says that bytes includes the frames of a former process.
	isMeasured bool
}

// step is the size of the frames that were appended up to a sequence.
type step struct {
	upTo  uint64
	bytes int64
}

// stepBytes is how much one step may stand for, at least.
const stepBytes = 64 << 10

// New returns the spool with the messages that a former process has left.
func New(c Config) *Spool {
	m := c.Metrics
	s := &Spool{
		Config: c, Reader: NewReader(c.Store, c.Self, c.Sessions), by: map[message.NodeID]*backlog{},
		dropped: m.Counter("cluster_spool_dropped", "Messages for an unreachable node that were dropped because the disk buffer for "+
			"that node was full. Such messages are dropped only if cluster_spool_full is set to drop."),
		refused: m.Counter("cluster_spool_full", "Messages that the broker did not acknowledge to their publishers, because the disk "+
			"buffer (spool) for an unreachable node was full."),
	}
	m.Gauge("cluster_spool_bytes", "Bytes of messages that are stored on disk for unreachable nodes.", s.size)
	return s
}

const logPrefix = "spool/"

func logName(node message.NodeID) string { return logPrefix + node.String() }

// Logs lists the logs of a message store or of its snapshot.
type Logs interface {
	Logs() ([]string, error)
}

func listNodes(store Logs) ([]message.NodeID, error) {
	names, err := store.Logs()
	var nodes []message.NodeID
	for _, name := range names {
		id, isSpool := strings.CutPrefix(name, logPrefix)
		if node, err := message.ParseNodeID(id); isSpool && err == nil {
			nodes = append(nodes, node)
		}
	}
	return nodes, err
}

// LastIncarnation returns the highest incarnation that has spooled a frame in a store, or 0.
func LastIncarnation(store *msgstore.Store) (last uint32, err error) {
	nodes, err := listNodes(store)
	for _, node := range nodes {
		_, next, err := store.LogBounds(logName(node))
		if err != nil {
			return 0, err
		}
		last = max(last, peer.IncarnationOf(next))
	}
	return last, err
}

func (s *Spool) size() (sum int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range s.by {
		sum += b.bytes
	}
	return sum
}

// Size returns the bytes of the frames that wait for a node.
func (s *Spool) Size(node message.NodeID) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(node).bytes
}

// of returns the backlog of a node, including that of a former process. s.mu is held.
func (s *Spool) of(node message.NodeID) *backlog {
	b, isKnown := s.by[node]
	if !isKnown {
		b = &backlog{}
		s.by[node] = b
	}
	if !b.isMeasured {
		err := s.measure(node, b)
		if b.isMeasured = err == nil; err != nil && !isKnown {
			s.Logger.Warn("could not determine the size of the disk buffer (spool) for another node", "node", node.String(), "error", err)
		}
	}
	return b
}

// measure adds the frames on disk that b does not count yet. s.mu is held.
func (s *Spool) measure(node message.NodeID, b *backlog) error {
	_, next, err := s.Store.LogBounds(logName(node))
	if err != nil || next == 0 {
		return err
	}
	size, err := s.Store.LogSize(logName(node))
	if missing := size - b.bytes; err == nil && missing >= 0 {
		b.bytes, b.steps = size, append(b.steps, step{next - 1, missing})
	}
	return err
}

// reserve makes room for an append of n bytes, if the limit has it. endAppend has to follow.
func (s *Spool) reserve(node message.NodeID, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.of(node)
	if b.bytes+n > s.Max {
		return false
	}
	b.bytes += n
	s.logUse(node, b)
	return true
}

// endAppend keeps the reserved bytes until their frame is truncated, or frees them if it was not stored.
func (s *Spool) endAppend(node message.NodeID, seq uint64, n int64, isStored bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch b := s.of(node); {
	case !isStored || seq <= b.truncated:
		b.bytes -= n
	case len(b.steps) > 0 && b.steps[len(b.steps)-1].bytes < stepBytes:
		last := &b.steps[len(b.steps)-1]
		last.upTo, last.bytes = seq, last.bytes+n
	default:
		b.steps = append(b.steps, step{seq, n})
	}
}

// free subtracts n bytes that were appended with a sequence.
func (s *Spool) free(node message.NodeID, seq uint64, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.of(node)
	if i := slices.IndexFunc(b.steps, func(s step) bool { return seq <= s.upTo }); i >= 0 {
		n = min(n, b.steps[i].bytes) // the size from a former process is an estimate
		b.steps[i].bytes -= n
		b.bytes -= n
	}
}

// logUse logs when a spool passes 50, 80 and 95 % of its limit.
func (s *Spool) logUse(node message.NodeID, b *backlog) {
	now := 0
	for _, percent := range []int{50, 80, 95} {
		if b.bytes/100 >= s.Max/10000*int64(percent) {
			now = percent
		}
	}
	if now > b.told {
		s.Logger.Warn("messages for an unreachable node are accumulating on disk",
			"node", node.String(), "bytes", b.bytes, "percent_of_cluster_spool_max_bytes", now)
	}
	b.told = now
}

// errFull refuses the publisher.
var errFull = errors.New("the disk buffer for the unreachable node is full (cluster_spool_max_bytes)")

// Append implements peer.Spool.
func (s *Spool) Append(node message.NodeID, seq uint64, frame []byte, done func(error)) {
	if !s.reserve(node, int64(len(frame))) {
		if s.Drops() {
			s.dropped.Inc()
			s.lose(seq, frame)
			done(nil)
			return
		}
		s.refused.Inc()
		done(errFull)
		return
	}
	s.write(node, seq, frame, func(err error) {
		s.endAppend(node, seq, int64(len(frame)), err == nil)
		done(err)
	})
}

// lose reports a dropped message, once for each session that its frame names. The number of clean sessions on the
// node is unknown here, so a frame that names no session counts as one loss.
func (s *Spool) lose(seq uint64, record []byte) {
	x := loss.Loss{Reason: loss.SpoolFull}
	frame, _ := peer.DecodeSpooled(peer.Spooled{Seq: seq, Frame: record}) // a frame that cannot be read is one loss, too
	var recipients []peer.Recipient
	switch f := frame.(type) {
	case *peer.Direct:
		x.Client, x.Topic, x.Message = f.Session, f.Message.Topic, f.Message
	case *peer.Publish:
		x.Client.Mountpoint, x.Topic, x.Message, recipients = f.Message.Mountpoint, f.Message.Topic, f.Message, f.Recipients
	case *peer.Mark:
		return
	}
	if len(recipients) == 0 {
		s.Losses.Add(x)
	}
	for _, to := range recipients {
		x.Client.ClientID = to.ClientID
		s.Losses.Add(x)
	}
}

func (s *Spool) write(node message.NodeID, seq uint64, frame []byte, done func(error)) {
	b := s.Store.NewBatch()
	b.AppendLog(logName(node), seq, frame)
	s.Store.Commit(b, done)
}

// Replace implements peer.Spool.
func (s *Spool) Replace(node message.NodeID, seq uint64, frame []byte, done func(error)) {
	if old, err := s.Store.ReadLog(logName(node), seq, 1); err == nil && len(old) > 0 && old[0].Seq == seq {
		s.free(node, seq, int64(len(old[0].Data)-len(frame)))
	}
	s.write(node, seq, frame, done)
}

// Truncate implements peer.Spool. It does not wait for the disk, as the receiver recognizes frames
// that return after a crash.
func (s *Spool) Truncate(node message.NodeID, upTo uint64) error {
	s.mu.Lock()
	b := s.of(node)
	b.truncated = max(b.truncated, upTo)
	for len(b.steps) > 0 && b.steps[0].upTo <= upTo {
		b.bytes -= b.steps[0].bytes
		b.steps = b.steps[1:]
	}
	s.mu.Unlock()
	s.Delete(node, upTo)
	return nil
}
