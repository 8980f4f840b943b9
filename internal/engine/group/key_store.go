package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/jobkey"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/storedjob"
)

// This file stores the records of the keys that a partition has admitted. They are divided into generations by age. A new record thus
// never causes a compaction of old ones, and a whole generation is deleted with one write.

// generation has the records of the keys that one node has admitted during some period. In the store, it is a queue without messages,
// whose notes are the records. Its name contains closesAt and capacity, so a start need not read the records.
type generation struct {
	name  message.SessionID
	store Store
	// node is 0 for this node's own store. Otherwise the generation is in the replica of that node.
	node message.NodeID
	// closesAt is later than the arrival of each of its jobs, and capacity is the most records that it can have.
	closesAt ticket.Time
	capacity int
	// The jobs have arrived between earliest and latest. Only the process that has written them knows that more exactly than closesAt.
	earliest, latest ticket.Time
	// room is the number of records that this process may still add. unwritten has those that the store may not return yet.
	room      int
	unwritten map[uint64]jobkey.Record
	// filter is nil while it is being read, and if the filters have used up their memory.
	filter jobkey.Filter
	// passedTo is the node to which PassOn has sent all records, or 0.
	passedTo message.NodeID
}

const (
	// Each generation has room for generationGrowth times the records of the previous one, within these limits.
	minGeneration, maxGeneration = 1 << 10, 1 << 20
	generationGrowth             = 4
	// generationsPerWindow limits the time for which a generation is open, and so the expired records on the disk.
	generationsPerWindow = 4
	// keyGrace keeps expired records for the jobs that have arrived in time, but are checked late.
	keyGrace = time.Minute
	// keysPerPage is the number of records in one read.
	keysPerPage = 2048

	generationID = "%x.%x.%x.%x" // closesAt, capacity, and the two parts of a ticket.ID
)

// parseGeneration returns nil for any other queue of a store.
func parseGeneration(name message.SessionID, store Store) (Key, *generation) {
	k, ok := parseName(prefixKeys, name)
	if !ok {
		return k, nil
	}
	g, id := &generation{name: name, store: store}, ticket.ID{}
	if _, err := fmt.Sscanf(name.ClientID, prefixKeys+generationID, &g.closesAt, &g.capacity, &id.Time, &id.Run); err != nil {
		return k, nil
	}
	g.latest = g.closesAt
	return k, g
}

// NoteReader reads some notes of a queue, from a key on. Implemented by msgstore.Store and msgstore.Snapshot.
type NoteReader interface {
	PageOfNotes(name message.SessionID, from uint64, limit int, fn func(key uint64, value *fields.Reader)) error
}

// eachPage calls fn with all records, until it fails. It must be called outside of a transaction.
func (g *generation) eachPage(from NoteReader, fn func([]jobkey.Record) error) error {
	for next := uint64(0); ; {
		var page []jobkey.Record
		err := from.PageOfNotes(g.name, next, keysPerPage, func(high uint64, r *fields.Reader) {
			page = append(page, jobkey.ReadValue(r, high, g.closesAt))
		})
		if err != nil || len(page) == 0 {
			return err
		}
		next = page[len(page)-1].Hash.High + 1
		if err := fn(page); err != nil || next == 0 {
			return err
		}
	}
}

// find returns the record in the place of a key, or the zero value.
func (g *generation) find(key jobkey.Hash) (r jobkey.Record, err error) {
	if !g.filter.MayHave(key) {
		return r, nil
	}
	r, ok := g.unwritten[key.High]
	if !ok {
		err = g.store.Note(g.name, key.High, func(v *fields.Reader) { r = jobkey.ReadValue(v, key.High, g.closesAt) })
	}
	return r, err
}

// findKey returns the job that another one repeats, according to this node's store and the adopted replicas.
func (p *partition) findKey(u jobkey.Use, window ticket.Time) (jobkey.Finding, error) {
	for _, g := range slices.Backward(p.keys.generations) {
		if g.latest+window <= u.Since || u.Since+window <= g.earliest {
			continue
		}
		if r, err := g.find(u.Hash); err != nil {
			return jobkey.Finding{}, err
		} else if r.Repeats(u, window) {
			return jobkey.Finding{Verdict: jobkey.Repeat, First: r.Job}, nil
		}
	}
	return jobkey.Finding{}, nil
}

// storeKey adds a record to this node's store. It replaces no record of the same key, because a job that is checked late may need that.
func (p *partition) storeKey(tx *txn.Tx, r jobkey.Record) {
	g := p.keys.open
	isUsable := g != nil && g.room > 0 && max(r.Since, tx.Time()) < g.closesAt
	if isUsable {
		earlier, err := g.find(r.Hash)
		if earlier == r {
			return
		}
		isUsable = err == nil && earlier == jobkey.Record{}
	}
	if !isUsable {
		g = p.openGeneration(tx, r.Since)
	}
	g.room--
	g.earliest, g.latest = min(g.earliest, r.Since), max(g.latest, r.Since)
	if g.filter != nil {
		g.filter.Add(r.Hash)
	}
	g.unwritten[r.Hash.High] = r
	tx.Batch().PutNote(g.name, r.Hash.High, r.AppendValue(make([]byte, 0, 40), g.closesAt))
	tx.OnDurable(func(*txn.Tx) { delete(g.unwritten, r.Hash.High) })
}

// openGeneration begins a generation with a job that has arrived at some time.
func (p *partition) openGeneration(tx *txn.Tx, since ticket.Time) *generation {
	k, capacity := &p.keys, minGeneration
	if g := k.open; g != nil {
		capacity = min(max(generationGrowth*(g.capacity-g.room), minGeneration), maxGeneration)
	}
	g := &generation{store: p.m.cfg.Store, capacity: capacity, room: capacity, earliest: since, unwritten: map[uint64]jobkey.Record{}}
	g.closesAt = max(since, tx.Time()) + max(p.findKeyWindow(), toTicketTime(keyGrace))/generationsPerWindow
	id := tx.NewID()
	g.name = nameOf(fmt.Sprintf(prefixKeys+generationID, g.closesAt, capacity, id.Time, id.Run), p.key)
	if p.m.hasRoomForFilter(g) {
		p.m.setFilter(g, jobkey.NewFilter(capacity))
	}
	k.open, k.generations = g, append(k.generations, g)
	return g
}

// expireKeys deletes the generations that no job can repeat any more, and all of a group that has been deleted.
func (p *partition) expireKeys(tx *txn.Tx) {
	k, window := &p.keys, p.findKeyWindow()
	isDeleted := p.declared == nil && p.m.cfg.Cluster.HasCurrentView()
	if len(k.generations) == 0 || p.declared == nil && !isDeleted {
		return
	}
	if p.m.keyPeers.lacksNode() { // that node may have jobs that wait for this one
		k.keptUntil = tx.Now().Add(keyGrace)
	}
	p.forgetGenerations(func(g *generation) bool {
		hasExpired := g.latest+window+toTicketTime(keyGrace) < tx.Time() && tx.Now().After(k.keptUntil)
		if g.node != 0 || !isDeleted && !hasExpired {
			return false
		}
		tx.LazyBatch().DeleteSession(g.name)
		return true
	})
}

func (p *partition) forgetGenerations(isSelected func(*generation) bool) {
	k := &p.keys
	k.generations = slices.DeleteFunc(k.generations, func(g *generation) bool {
		if !isSelected(g) {
			return false
		}
		p.m.setFilter(g, nil)
		if g == k.open {
			k.open = nil
		}
		p.m.requestFilters() // another one may have room now
		return true
	})
}

// adoptKeys adds the generations in the replica of a node. Unless isComplete, that node may have further records.
func (m *Manager) adoptKeys(node message.NodeID, generations map[Key][]*generation, isComplete bool) {
	for k, list := range generations {
		p := m.findPartition(k)
		p.keys.generations = append(p.keys.generations, list...)
	}
	m.keyPeers.setCovered(node, isComplete)
	m.requestFilters()
}

// hasRoomForFilter gives all filters an eighth of the memory budget. That is enough for 10 million keys in 256 MB.
func (m *Manager) hasRoomForFilter(g *generation) bool {
	limit := int64(budget.Unlimited)
	if m.cfg.Budget != nil {
		limit = m.cfg.Budget.Bytes() / 8
	}
	return m.filterBytes+int64(jobkey.SizeFilter(g.capacity)) <= limit
}

func (m *Manager) setFilter(g *generation, f jobkey.Filter) {
	m.filterBytes += 8 * int64(len(f)-len(g.filter))
	g.filter = f
}

// readFilters gives a filter to the generations of earlier processes and of replicas, until ctx ends.
func (m *Manager) readFilters(ctx context.Context) {
	for {
		select {
		case <-m.filtersDue:
		case <-ctx.Done():
			return
		}
		var list []func() error
		m.visit(func(p *partition, _ *txn.Tx) {
			for _, g := range p.keys.generations {
				if g.filter == nil && g != p.keys.open {
					list = append(list, func() error { return p.readFilter(ctx, g) })
				}
			}
		})
		var failure error
		for _, read := range list {
			failure = cmp.Or(read(), failure)
		}
		if failure != nil && cadence.Pause(ctx, keyGrace) { // the search in the store reports the error meanwhile
			m.requestFilters()
		}
	}
}

// readFilter reads a generation that gets no further records.
func (p *partition) readFilter(ctx context.Context, g *generation) error {
	m := p.m
	isWanted := func() bool { return slices.Contains(p.keys.generations, g) && m.hasRoomForFilter(g) }
	var filter jobkey.Filter
	err := m.cfg.Txns.DoAndWait(ctx, func(*txn.Tx) error { // the store may lack its last records so far
		if isWanted() {
			filter = jobkey.NewFilter(g.capacity)
		}
		return nil
	})
	if err != nil || filter == nil {
		return err
	}
	err = g.eachPage(g.store, func(page []jobkey.Record) error {
		for _, r := range page {
			filter.Add(r.Hash)
		}
		return ctx.Err()
	})
	m.cfg.Txns.Do(func(*txn.Tx) {
		if err == nil && isWanted() {
			m.setFilter(g, filter)
		}
	})
	return err
}

func (m *Manager) requestFilters() { latch.Signal(m.filtersDue) }

// The records of keys have to outlive their node. They are sent in pages, and each page is the payload of an entry that looks like a dead
// letter, so that the outboxes and backups can carry it. The counters travel in the same way. The sender keeps its own records until they
// expire, so each key is always on at least one node. A record that arrives twice does no harm.

// encodeKeyPage returns the entry with some records of a generation.
func encodeKeyPage(k Key, g *generation, page []jobkey.Record) *msgstore.Stored {
	var payload []byte
	for _, r := range page {
		payload = r.AppendValue(fields.AppendNumbers(payload, r.Hash.High), g.closesAt)
	}
	job := msgstore.Job{Since: g.closesAt, Death: &msgstore.Death{Reason: storedjob.ReasonKeys}}
	return &msgstore.Stored{
		Message: &message.Message{Mountpoint: k.Mountpoint, Topic: storedjob.ReasonKeys, QoS: 1, Payload: payload},
		Entry:   msgstore.Entry{Group: k.Name, Filter: k.Filter, Job: job},
	}
}

func (p *partition) receiveKeyPage(tx *txn.Tx, page *msgstore.Stored) {
	p.updateMembers(tx, p.m.cfg.Cluster.FindRoster(p.key)) // for the window
	for r := (&fields.Reader{Rest: page.Message.Payload}); len(r.Rest) > 0; {
		if record := jobkey.ReadValue(r, r.Number(), page.Entry.Job.Since); r.Err == nil {
			p.storeKey(tx, record)
		}
	}
}

// EachKeyPage calls fn with the keys in a queue of a snapshot, as entries that a Restorer accepts. Most queues have none.
func EachKeyPage(sn NoteReader, name message.SessionID, fn func(*msgstore.Stored) error) error {
	k, g := parseGeneration(name, nil)
	if g == nil {
		return nil
	}
	return g.eachPage(sn, func(page []jobkey.Record) error { return fn(encodeKeyPage(k, g, page)) })
}

// moveKeys calls put in a transaction with each page of the selected generations, and after outside of it. Those generations get no
// further records. finish is called in a transaction for each one that is complete.
func (m *Manager) moveKeys(
	ctx context.Context, isSelected func(*generation) bool, put func(*txn.Tx, *msgstore.Stored), after func(context.Context) error, finish func(*generation),
) error {
	type selected struct {
		key Key
		*generation
	}
	var list []selected
	m.visit(func(p *partition, _ *txn.Tx) {
		for _, g := range p.keys.generations {
			if isSelected(g) {
				g.room, list = 0, append(list, selected{p.key, g})
			}
		}
	})
	if len(list) == 0 {
		return nil
	}
	err := m.cfg.Txns.Flush(ctx)
	for i := 0; i < len(list) && err == nil; i++ {
		g := list[i]
		err = g.eachPage(g.store, func(page []jobkey.Record) error {
			m.cfg.Txns.Do(func(tx *txn.Tx) { put(tx, encodeKeyPage(g.key, g.generation, page)) })
			return cmp.Or(after(ctx), ctx.Err())
		})
		if err == nil {
			m.cfg.Txns.Do(func(*txn.Tx) { finish(g.generation) })
		}
	}
	return err
}

// passOnKeys sends the records that a node does not have from this one yet.
func (m *Manager) passOnKeys(ctx context.Context, to message.NodeID) error {
	send := func(tx *txn.Tx, page *msgstore.Stored) {
		page.Entry.Job.DispatchID = tx.NewID()
		m.cfg.Outboxes.Add(tx, outbox.Target{Kind: outbox.ToGroups, Node: to}, &disklist.Item{Stored: *page, IsStored: true}, 1)
	}
	return m.moveKeys(ctx, func(g *generation) bool { return g.node == 0 && g.passedTo != to }, send, m.cfg.Outboxes.FlushAll,
		func(g *generation) { g.passedTo = to })
}

// inheritKeys copies the records from the adopted replica of a removed node.
func (m *Manager) inheritKeys(ctx context.Context, node message.NodeID, after func(context.Context) error) error {
	receive := func(tx *txn.Tx, page *msgstore.Stored) { m.findPartition(keyOf(page)).receiveKeyPage(tx, page) }
	return m.moveKeys(ctx, func(g *generation) bool { return g.node == node && g.passedTo == 0 }, receive, after,
		func(g *generation) { g.passedTo = m.cfg.Self })
}
