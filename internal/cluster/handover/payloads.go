package handover

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
