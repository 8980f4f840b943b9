package standin

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/handover"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A store that lacks the tail of its replica also lacks the packet identifiers of those messages. The holder delivers the messages,
// so the node needs the identifiers in order to recognize a PUBLISH that is sent to it again.

// encodeInbound returns the inbound identifiers of the sessions that have published a message of the tails. tails has all queues.
func encodeInbound(store *msgstore.Store, tails map[message.SessionID][]msgstore.Stored) (encoded []byte, err error) {
	rescued := map[message.ID]bool{}
	for _, tail := range tails {
		for _, entry := range tail {
			rescued[entry.Message.ID] = true
		}
	}
	if len(rescued) == 0 {
		return nil, nil
	}
	isRescued := func(in msgstore.Inbound) bool { return rescued[in.ID] }
	for id := range tails {
		page, err := queue.ReadInbound(store, id)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(page.Inbound)), isRescued) {
			encoded = fields.AppendStrings(encoded, id.Mountpoint, id.ClientID, string(handover.EncodePage(&page)))
		}
	}
	return encoded, nil
}

// MergeInbound adds the identifiers from RescueTail to the queues of the node whose tail it was.
func MergeInbound(queues *queue.Manager, encoded []byte) (failure error) {
	for r := (fields.Reader{Rest: encoded}); len(r.Rest) > 0; {
		id := message.SessionID{Mountpoint: r.Text(), ClientID: r.Text()}
		page, err := handover.DecodePage([]byte(r.Text()))
		if err := cmp.Or(r.Err, err); err != nil {
			return err
		}
		page.IsSplitBrain = true // the client may have released them on the holder
		failure = cmp.Or(failure, queues.MergeInbound(id, page))
	}
	return failure
}
