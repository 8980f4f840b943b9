// Package upgrade converts a message store that a version without tickets has written. Only package broker imports it.
// See DESIGN.md.
package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Metadata describes the sessions. It may be outdated, or belong to another cluster. Implemented by state.View.
type Metadata interface {
	ClusterID() message.ClusterID
	Member(id message.NodeID) (*state.Member, bool)
	Session(id message.SessionID) (*state.Session, bool)
	Sessions(from message.SessionID, fn func(*state.Session) bool)
	Subscriptions(id message.SessionID) []message.Subscription
	CleanRoutes(fn func(state.Route) bool)
}

// Config describes one conversion.
type Config struct {
	// Store belongs to Node, or is a checkpoint of its replica. Nothing else may use it during the conversion.
	Store    *msgstore.Store
	Node     message.NodeID
	Metadata Metadata
	// Policy is the shared_subscription_policy of the jobs.
	Policy string
	// Losses counts the messages of ended sessions; nil counts none.
	Losses *loss.Ledger
	Logger *slog.Logger
	// OnProgress is called about once a minute while batches succeed. It may be nil.
	OnProgress func()

	batchBytes int64 // small in tests
}

// The prefixes of the old records. Numbers are big endian.
const (
	prefixDestination = "d"        // message id, destination: the destination has a QoS 2 message that its publisher may repeat
	prefixWithheld    = "kdoubt/"  // session: the imported entries that their source may still have
	prefixProgress    = "kimport/" // source, session: the progress of a hand-over
	prefixSpool       = "l"        // length of the name, "spool/" and a node, sequence: a frame
	prefixDedup       = "n"        // queue number, origin, incarnation, slot: a QoS 2 message that the queue has received
)

// The times of old entries are in the 1970s and 1980s, so they precede all new ones. A queue precedes the spools for it.
const (
	queueTime ticket.Time = 1 << 47
	spoolTime ticket.Time = 1 << 48
)

// defaultBatchBytes limits the memory of a conversion, together with pageSize.
const (
	defaultBatchBytes = 4 << 20
	pageSize          = 256
)

var errFound = errors.New("the record was found")

// IsNeeded reports whether Convert has work to do.
func IsNeeded(store *msgstore.Store) (bool, error) {
	if isNeeded, err := store.NeedsUpgrade(); isNeeded || err != nil {
		return isNeeded, err
	}
	err := store.Records([]byte(prefixSpool), func(_, _ []byte) error { return errFound })
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

// Convert gives a store the present format. Each batch deletes the old form of what it writes, so after a crash the next call
// continues the work.
func Convert(cfg Config) error {
	if isNeeded, err := IsNeeded(cfg.Store); !isNeeded {
		return err
	}
	c := &converter{Config: cfg, batch: cfg.Store.NewBatch(), began: time.Now(), unrouted: map[message.ID]bool{}, accepted: map[group.Key]uint64{}}
	for _, step := range []func() error{c.convertQueues, c.convertRecords, c.convertSpools, c.indexReceipts, c.finish} {
		err := step()
		if err == nil {
			err = c.commit()
		}
		if err != nil {
			return fmt.Errorf("could not convert the message store to the format of this version: %w", err)
		}
	}
	cfg.Logger.Info("the message store was converted to the present format", "node", cfg.Node.String(), "duration", time.Since(c.began))
	return nil
}

// converter is the state of one call of Convert.
type converter struct {
	Config
	batch *msgstore.Batch
	began time.Time
	// minutes is the duration of the conversion at the last OnProgress.
	minutes int
	// unrouted has the QoS 2 messages that are routed again if their publishers repeat them.
	unrouted map[message.ID]bool
	siblings siblings
	accepted map[group.Key]uint64 // the jobs in batch
}

func (c *converter) commit() error {
	b := c.batch
	for k, n := range c.accepted {
		if err := group.CountStored(c.Store, b, k, n); err != nil {
			return err
		}
	}
	clear(c.accepted)
	if minutes := int(time.Since(c.began).Minutes()); minutes > c.minutes && c.OnProgress != nil {
		c.minutes = minutes
		c.OnProgress()
	}
	c.batch = c.Store.NewBatch()
	return c.Store.CommitAndWait(context.Background(), b)
}

func (c *converter) commitIfFull() error {
	if c.batch.Bytes() < cmp.Or(c.batchBytes, defaultBatchBytes) {
		return nil
	}
	return c.commit()
}

func (c *converter) deleteRecord(key, _ []byte) error {
	c.batch.PutRecord(key, nil)
	return c.commitIfFull()
}

func (c *converter) finish() error {
	err := errors.Join(c.Store.Records([]byte(prefixWithheld), c.deleteRecord), c.Store.Records([]byte(prefixProgress), c.deleteRecord))
	c.batch.FinishUpgrade()
	return err
}

// deriveRun returns a run that is the same in the store and in its replica. It is even, whereas the runs of processes are odd.
func (c *converter) deriveRun(name string, number uint64) ticket.Run {
	h := fnv.New64a()
	_, _ = h.Write(fields.AppendStrings(fields.AppendNumbers(nil, uint64(c.Node), number), name))
	return ticket.Run(h.Sum64()<<2 | 2)
}

func groupOf(s *msgstore.Stored) group.Key {
	return group.Key{Mountpoint: s.Message.Mountpoint, Name: s.Entry.Group, Filter: s.Entry.Filter}
}

func (c *converter) acceptJob(s *msgstore.Stored) msgstore.Job {
	c.accepted[groupOf(s)]++
	return msgstore.Job{Since: ticket.Time(c.began.UnixMicro()), Policy: c.Policy}
}

// addJob puts a message into a segment of its group, and returns the name of the segment. The message keeps its sequence number, so
// a job that is dispatched from the replica can be found in the store.
func (c *converter) addJob(segment ticket.ID, s msgstore.Stored, cluster message.ClusterID) message.SessionID {
	name := group.NameSegment(groupOf(&s), segment)
	s.Entry = msgstore.Entry{Group: s.Entry.Group, Filter: s.Entry.Filter, Job: c.acceptJob(&s), To: msgstore.Address{Cluster: cluster}}
	c.batch.Reinsert(name, s)
	return name
}

func (c *converter) countEnded(id message.SessionID, m *message.Message) {
	c.Losses.Add(loss.Loss{Reason: loss.SessionEnded, Client: id, Topic: m.Topic, Message: m})
}

// eachPage calls fn with the entries of a queue whose sequence numbers are below end.
func eachPage(store *msgstore.Store, name message.SessionID, end uint64, fn func([]msgstore.Stored) error) error {
	for from := uint64(0); ; {
		page, err := store.ReadQueue(name, from, pageSize)
		page = slices.DeleteFunc(page, func(s msgstore.Stored) bool { return s.Seq >= end })
		if err != nil || len(page) == 0 {
			return err
		}
		if err := fn(page); err != nil {
			return err
		}
		from = page[len(page)-1].Seq + 1
	}
}
