package handover

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// EncodePage encodes a page for another node.
func EncodePage(p *queue.Page) []byte {
	var offlineSince uint64
	if !p.History.OfflineSince.IsZero() {
		offlineSince = uint64(p.History.OfflineSince.UnixMilli())
	}
	b := fields.AppendNumbers(nil, uint64(p.Span.After), uint64(p.Span.Until), fields.Flag(p.IsLast), fields.Flag(p.IsSplitBrain), p.Token, p.ConnectedAt)
	b = fields.AppendStrings(p.Seen.AppendBinary(b), p.History.OfflineReason)
	b = fields.AppendNumbers(b, p.History.Dropped, fields.Flag(p.History.HasDiverged), offlineSince, uint64(len(p.Inbound)))
	for pid, in := range p.Inbound {
		b = appendID(fields.AppendNumbers(b, uint64(pid), fields.Flag(in.Routed), uint64(in.Sum)), in.ID)
	}
	var body []byte
	for i := range p.Entries {
		s := &p.Entries[i]
		b = msgstore.AppendEntry(b, &s.Entry)
		if s.Message == nil { // a size of 0 announces a reference
			b = appendID(fields.AppendNumbers(b, 0, uint64(s.Omitted.Size)), s.Omitted.ID)
			continue
		}
		body = s.Message.AppendBinary(body[:0])
		b = append(fields.AppendNumbers(b, uint64(len(body))), body...)
	}
	return b
}

// DecodePage reverses EncodePage.
func DecodePage(b []byte) (p queue.Page, err error) {
	r := &fields.Reader{Rest: b}
	p = queue.Page{
		Span: ticket.Span{After: ticket.Time(r.Number()), Until: ticket.Time(r.Number())}, IsLast: r.Number() != 0, IsSplitBrain: r.Number() != 0,
		Token: r.Number(), ConnectedAt: r.Number(), Seen: ticket.ReadSet(r),
		History: queue.History{OfflineReason: r.Text(), Dropped: r.Number(), HasDiverged: r.Number() != 0},
		Inbound: map[uint16]msgstore.Inbound{},
	}
	if at := r.Number(); at != 0 {
		p.History.OfflineSince = time.UnixMilli(int64(at))
	}
	for range r.Count() {
		pid := uint16(r.Number())
		p.Inbound[pid] = msgstore.Inbound{Routed: r.Number() != 0, Sum: uint32(r.Number()), ID: readID(r)}
	}
	for len(r.Rest) > 0 && err == nil {
		s := queue.Stored{Entry: msgstore.ReadEntry(r)}
		if n := r.Count(); n == 0 {
			s.Omitted = readReference(r)
		} else {
			s.Message, err = message.Decode(r.Rest[:n])
			r.Rest = r.Rest[n:]
		}
		p.Entries = append(p.Entries, s)
	}
	if err = cmp.Or(r.Err, err); err != nil {
		return p, fmt.Errorf("decoding a page of a queue: %w", err)
	}
	return p, nil
}

func appendID(b []byte, id message.ID) []byte {
	return fields.AppendNumbers(b, uint64(id.Origin), uint64(id.Incarnation), id.Sequence)
}

func readID(r *fields.Reader) message.ID {
	return message.ID{Origin: message.NodeID(r.Number()), Incarnation: uint32(r.Number()), Sequence: r.Number()}
}

func readReference(r *fields.Reader) message.Reference {
	size, id := r.Number(), readID(r)
	if size > math.MaxInt32 || id.IsZero() {
		r.Fail()
	}
	return message.Reference{ID: id, Size: int(size)}
}

// A page omits its large messages. The owner asks only for those that it needs and does not have, so a message that waits for many
// sessions crosses the link once.

// fillPage gives a page the omitted messages that its merge needs. req is the request that has returned the page.
func (r *Receiver) fillPage(ctx context.Context, from *server, req *clusterpb.ReadQueueRequest, page *queue.Page) error {
	if !slices.ContainsFunc(page.Entries, func(s queue.Stored) bool { return s.Message == nil }) {
		return nil
	}
	needed, err := r.cfg.Queues.ListNeeded(SessionOf(req.GetClaim()), page)
	found := map[message.ID]*message.Message{}
	for len(needed) > 0 && err == nil {
		needed = slices.DeleteFunc(needed, func(ref message.Reference) bool {
			if found[ref.ID] == nil {
				found[ref.ID] = r.findMessage(ref.ID)
			}
			return found[ref.ID] != nil
		})
		err = r.fetchOrWait(ctx, from, req, needed, found)
	}
	page.Fill(found)
	return err
}

// findMessage returns a message that this node has, or nil. One that cannot be read is fetched like one that is missing.
func (r *Receiver) findMessage(id message.ID) *message.Message {
	if m := r.fetched.Find(id); m != nil {
		return m
	}
	m, _ := r.cfg.Queues.ReadMessage(id)
	return m
}

// fetchOrWait fetches messages into found. If another transfer is fetching one of them, it waits for that instead.
func (r *Receiver) fetchOrWait(ctx context.Context, from *server, req *clusterpb.ReadQueueRequest, needed []message.Reference,
	found map[message.ID]*message.Message,
) error {
	if len(needed) == 0 {
		return nil
	}
	if running := from.fetches.begin(needed); running != nil {
		select {
		case <-running:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer from.fetches.end(needed)
	fetch := &clusterpb.ReadQueueRequest{Claim: req.GetClaim(), ReplicaOf: req.GetReplicaOf()}
	for _, ref := range needed {
		fetch.MessageIds = append(fetch.MessageIds, ref.ID.AppendBinary(nil))
	}
	resp, err := r.requestPage(ctx, from.id, fetch)
	if err != nil {
		return err
	}
	if len(resp.GetMessages()) != len(needed) {
		return queue.ErrChanged
	}
	for i, encoded := range resp.GetMessages() {
		m, err := message.Decode(encoded)
		if err != nil {
			return err
		}
		found[needed[i].ID] = r.fetched.Add(m)
	}
	return nil
}

// fetches are the running calls for messages from one node.
type fetches struct {
	mu sync.Mutex
	// byID has a channel for each message that is being fetched. It is closed when the call has ended.
	byID map[message.ID]chan struct{}
}

// begin records that messages are being fetched. If one of them already is, it records nothing and returns the end of that call.
func (f *fetches) begin(list []message.Reference) (running <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, ref := range list {
		if ended := f.byID[ref.ID]; ended != nil {
			return ended
		}
	}
	if f.byID == nil {
		f.byID = map[message.ID]chan struct{}{}
	}
	ended := make(chan struct{})
	for _, ref := range list {
		f.byID[ref.ID] = ended
	}
	return nil
}

func (f *fetches) end(list []message.Reference) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.byID[list[0].ID])
	for _, ref := range list {
		delete(f.byID, ref.ID)
	}
}

// sendMessages answers a request for the messages that a page has omitted.
func (s *Sender) sendMessages(ids [][]byte) (*clusterpb.ReadQueueResponse, error) {
	resp := &clusterpb.ReadQueueResponse{}
	for _, encoded := range ids {
		id, _, err := message.DecodeID(encoded)
		if err != nil {
			return nil, fmt.Errorf("decoding the ID of a message: %w", err)
		}
		m, err := s.readOmitted(id)
		if err != nil {
			return nil, err
		}
		resp.Messages = append(resp.Messages, m.AppendBinary(nil))
	}
	return resp, nil
}

func (s *Sender) readOmitted(id message.ID) (*message.Message, error) {
	m, err := s.cfg.Queues.ReadMessage(id)
	if m == nil && err == nil {
		return nil, queue.ErrChanged
	}
	return m, err
}

// Most queues are short, so a transfer begins with a small page, which needs little memory. Each further page may be
// pageGrowth times as long, up to Config.PageEntries.
const (
	firstPageEntries = 64
	pageGrowth       = 4
)

// maxShare limits a memoryShare on a large machine. More transfers at a time would only wait for the disk.
const maxShare = 64 << 20

// entryBytes is about the most memory that an entry without a large message takes while its page is decoded and merged.
const entryBytes = 2 * message.LargeSize

// server is a node from which pages are read: a source, or the holder of its replica. All transfers from that node share its memory
// limits. Each server has its own, so one that hangs does not delay the others.
type server struct {
	id message.NodeID
	// A transfer takes memory for the entries of a page first, and for their large messages afterwards.
	entries, payloads memoryShare
	fetches           fetches
}

// memoryShare hands out a number of bytes in the order of the requests.
type memoryShare struct {
	size int64
	free *semaphore.Weighted
}

func newMemoryShare(size int64) memoryShare { return memoryShare{size, semaphore.NewWeighted(size)} }

// take waits until n bytes are free. A request for more than the whole share waits until it is the only one.
func (s memoryShare) take(ctx context.Context, n int) (release func(), err error) {
	taken := min(int64(n), s.size)
	if taken == 0 {
		return func() {}, nil
	}
	return func() { s.free.Release(taken) }, s.free.Acquire(ctx, taken)
}

func (r *Receiver) findServer(id message.NodeID) *server {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.servers[id] == nil {
		half := int64(maxShare)
		if r.cfg.MemoryBytes > 0 {
			half = min(half, r.cfg.MemoryBytes/2)
		}
		r.servers[id] = &server{id: id, entries: newMemoryShare(half), payloads: newMemoryShare(half)}
	}
	return r.servers[id]
}

// countUnloaded returns the memory that the large messages of a page will take. It includes those that this node has seen, because
// the merge reads its own entries.
func (r *Receiver) countUnloaded(page *queue.Page) (bytes int) {
	for i := range page.Entries {
		if ref := page.Entries[i].Omitted; !ref.IsZero() && r.fetched.Find(ref.ID) == nil && r.cfg.Queues.FindLoaded(ref.ID) == nil {
			bytes += 2 * ref.Size // a message is encoded in the response, and then decoded
		}
	}
	return bytes
}
