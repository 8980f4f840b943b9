package handover

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A page omits its large messages. The owner asks only for those that it needs and does not have, so a message that waits for many
// sessions crosses the link once. This file has both sides of that, and the limits for the memory of all transfers.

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

// server is a node from which pages are read. Each has its own limits, so one that hangs does not delay the others.
type server struct {
	id message.NodeID
	// A transfer takes memory for the entries of a page first, and for their large messages afterwards.
	entries, payloads memoryShare

	mu sync.Mutex
	// fetches has a channel for each message that is being fetched. It is closed when the call has ended.
	fetches map[message.ID]chan struct{}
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
		r.servers[id] = &server{id: id, entries: newMemoryShare(half), payloads: newMemoryShare(half), fetches: map[message.ID]chan struct{}{}}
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
	if running := from.beginFetch(needed); running != nil {
		select {
		case <-running:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	defer from.endFetch(needed)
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

// beginFetch records that messages are being fetched. If one of them already is, it records nothing and returns the end of that call.
func (s *server) beginFetch(list []message.Reference) (running <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ref := range list {
		if ended := s.fetches[ref.ID]; ended != nil {
			return ended
		}
	}
	ended := make(chan struct{})
	for _, ref := range list {
		s.fetches[ref.ID] = ended
	}
	return nil
}

func (s *server) endFetch(list []message.Reference) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.fetches[list[0].ID])
	for _, ref := range list {
		delete(s.fetches, ref.ID)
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

// fillOmitted completes a page for an owner of release e86dd4ae, which cannot ask for single messages.
func (s *Sender) fillOmitted(page *queue.Page) error {
	messages := map[message.ID]*message.Message{}
	for i := range page.Entries {
		if ref := page.Entries[i].Omitted; !ref.IsZero() {
			m, err := s.readOmitted(ref.ID)
			if err != nil {
				return err
			}
			messages[ref.ID] = m
		}
	}
	page.Fill(messages)
	return nil
}

func (s *Sender) readOmitted(id message.ID) (*message.Message, error) {
	m, err := s.cfg.Queues.ReadMessage(id)
	if m == nil && err == nil {
		return nil, queue.ErrChanged
	}
	return m, err
}
