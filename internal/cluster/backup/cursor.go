package backup

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// cursor reads the records that one node sends for a step.
type cursor struct {
	w        *saver
	node     *snapshotClient
	records  []*clusterpb.SnapshotRecord
	hasEnded bool // the node sends no more responses

	// The present record is either a header or an entry. At the end both are nil.
	header *clusterpb.SnapshotRecord
	entry  *msgstore.Stored
}

func (w *saver) openCursor(ctx context.Context, n *snapshotClient, step clusterpb.SnapshotStep) (*cursor, error) {
	if err := n.begin(step); err != nil {
		return nil, err
	}
	c := &cursor{w: w, node: n}
	return c, c.advance(ctx)
}

func (c *cursor) advance(ctx context.Context) (err error) {
	c.header, c.entry = nil, nil
	for len(c.records) == 0 {
		if c.hasEnded {
			return nil
		}
		resp, err := c.node.receive()
		if err != nil {
			return err
		}
		c.records, c.hasEnded = resp.GetRecords(), resp.GetEnd()
	}
	record := c.records[0]
	c.records = c.records[1:]
	if record.GetQueue() != nil {
		c.header = record
		return c.w.throttle(ctx, len(record.GetSeen()))
	}
	r := fields.Reader{Rest: record.GetEntry()}
	c.entry = &msgstore.Stored{Seq: record.GetSequence(), Entry: msgstore.ReadEntry(&r)}
	c.entry.Message, err = message.Decode(r.Rest)
	if err != nil {
		return nodeError(c.node.name, err)
	}
	if !c.entry.Entry.Job.IsKeyPage() {
		c.w.done++
	}
	return c.w.throttle(ctx, len(record.GetEntry()))
}
