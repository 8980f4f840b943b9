package group

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/base/wake"
	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// NameSegment returns the name of a segment with new jobs. Segments with earlier ids are dispatched first.
func NameSegment(k Key, id ticket.ID) message.SessionID { return nameSegment(k, classNew, id) }

// CountStored adds accepted jobs to the counters in a store that no Manager has open. It may be called once for each group and batch.
func CountStored(store disklist.Store, b *msgstore.Batch, k Key, accepted uint64) error {
	var c groupinfo.Counters
	var inherited []byte
	err := store.Notes(nameOf(prefixCounters, k), func(_ uint64, r *fields.Reader) {
		c = readCounters(r)
		inherited = slices.Clone(r.Rest)
	})
	c.Accepted += accepted
	b.PutNote(nameOf(prefixCounters, k), 0, append(appendCounters(nil, c), inherited...))
	return err
}

// Summary has the jobs that appear twice in the snapshots of a cluster, because a holder has taken them from a replica or a member's node
// has settled them. A backup merges the summaries of all nodes before it reads any jobs, and skips the outdated copies; see IsLeft.
type Summary struct {
	taken   Segments
	settled ticket.Set
}

func (s *Summary) addTaken(segment message.SessionID, seqs ticket.Spans) {
	if s.taken == nil {
		s.taken = Segments{}
	}
	for _, span := range s.taken[segment] {
		seqs.Add(span)
	}
	s.taken[segment] = seqs
}

// AddQueue has to be called with each queue of a snapshot.
func (s *Summary) AddQueue(sn *msgstore.Snapshot, q msgstore.SnapshotQueue) error {
	switch {
	case q.ID.ClientID == nameIntake:
		return sn.Notes(q.ID, func(_ uint64, r *fields.Reader) { s.settled = ticket.ReadSet(r) })
	case strings.HasPrefix(q.ID.ClientID, prefixTaken):
		return sn.Notes(q.ID, func(_ uint64, r *fields.Reader) {
			r.Number() // the node
			s.addTaken(message.SessionID{Mountpoint: q.ID.Mountpoint, ClientID: q.ID.ClientID[len(prefixTaken):]}, ticket.ReadSpans(r))
		})
	}
	return nil
}

// AppendBinary appends the encoding that Merge reads.
func (s *Summary) AppendBinary(b []byte) []byte {
	const flags = 0 // none is defined
	return s.taken.AppendBinary(s.settled.AppendBinary(fields.AppendNumbers(b, flags)))
}

// Merge adds the encoded summary of another snapshot.
func (s *Summary) Merge(encoded []byte) error {
	r := &fields.Reader{Rest: encoded}
	r.Number() // the flags
	for _, run := range ticket.ReadSet(r) {
		for _, span := range run.Spans {
			s.settled.AddSpan(run.Run, span)
		}
	}
	segments, err := DecodeSegments(r.Rest)
	for name, seqs := range segments {
		s.addTaken(name, seqs)
	}
	return cmp.Or(r.Err, err)
}

// IsLeft reports whether an entry of a segment, or of an outbox for groups, is a job that no other node has taken over.
func (s *Summary) IsLeft(name message.SessionID, job *msgstore.Stored) bool {
	return !isTally(&job.Entry) && !job.Entry.Job.IsKeyPage() && !s.taken[name].Has(ticket.Time(job.Seq)) && !s.settled.Has(job.Entry.Ticket.ID)
}

// Restorer adds the jobs of a backup file to segments of their own, so that a repeated restore can find and delete them. The run in the
// names of these segments is derived from the file. Its last hexadecimal digit is 0, whereas the run of a process is always odd.
type Restorer struct {
	m  *Manager
	id ticket.ID
	// sorted has the segments for histories, and for jobs with the policy by_topic. Only transactions use it.
	sorted map[Key][]*sortedSegment
}

// sortedSegment names a segment, and has the Job.Since of its last job.
type sortedSegment struct {
	name      message.SessionID
	lastSince ticket.Time
}

// BeginRestore deletes the jobs that are left from an earlier restore of the same file, or with anyFile from all earlier restores.
func (m *Manager) BeginRestore(ctx context.Context, file uint64, anyFile bool) (*Restorer, error) {
	r := &Restorer{m: m, sorted: map[Key][]*sortedSegment{}}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		r.id = ticket.ID{Run: ticket.Run(file << 4), Time: tx.NewID().Time}
	})
	suffix := strconv.FormatUint(uint64(r.id.Run), 16)
	if anyFile {
		suffix = "0"
	}
	return r, m.moveJobs(ctx, func(s *segment) bool { return s.isOwn() && strings.HasSuffix(s.id(), suffix) }, func(tx *txn.Tx, s *segment, _ *disklist.Item) {
		s.p.count(tx).Dropped += fields.Flag(s.isCounted())
	}, m.cfg.Txns.Flush)
}

// Restore appends jobs regardless of the limits. It calls done once, when they are on disk or have failed. The node has to know the
// declarations of their groups.
func (r *Restorer) Restore(page []msgstore.Stored, done func(error)) {
	m := r.m
	if err := m.cfg.Txns.Admit(); err != nil {
		done(err)
		return
	}
	m.cfg.Txns.Do(func(tx *txn.Tx) {
		for _, job := range page {
			p, c, e := m.findPartition(keyOf(&job)), classNew, job.Entry
			if p.isDelayed() {
				m.wheel.store(tx, &job, r.id.Run)
				continue
			}
			if e.Job.IsKeyPage() {
				p.receiveKeyPage(tx, &job)
				continue
			}
			p.count(tx).Accepted++
			m.countArrival(&job)
			if e.Job.IsUnchecked {
				c = classUnchecked
			}
			if e.Job.Death != nil {
				p.count(tx).Dead++
				c = classDead
			}
			job.Entry = msgstore.Entry{Group: e.Group, Filter: e.Filter, Job: e.Job, To: msgstore.Address{Cluster: m.cfg.Cluster.ClusterID()}}
			r.chooseSegment(tx, p, c, &job.Entry.Job).Spill(tx, &disklist.Item{Stored: job})
		}
		tx.Answer(func(err error, _ wake.Waker) { done(err) })
	})
}

func (r *Restorer) chooseSegment(tx *txn.Tx, p *partition, c class, j *msgstore.Job) *segment {
	if j.IsHistory {
		return p.findSegment(r.nameSortedSegment(tx, p.key, classHistory, j.Since))
	}
	if c == classNew && j.Due > tx.Time() {
		return p.openRetrySegment(tx, j.Due, r.id.Run)
	}
	j.Due = 0
	if p.isExpendable(j) {
		return p.findSegment(nameExpendableSegment(p.key, r.id))
	}
	p.updateMembers(tx, r.m.cfg.Cluster.FindRoster(p.key)) // for the policy
	if c != classDead && p.isByTopic(j) {
		return p.findSegment(r.nameSortedSegment(tx, p.key, c, j.Since))
	}
	return p.findSegment(nameSegment(p.key, c, r.id))
}

// nameSortedSegment returns a segment in which no job is younger than since. The topic index needs fresh jobs sorted by age, but a
// backup has the jobs of one member or node after the other. maxSortedSegments does not apply, because the jobs beyond that limit
// would lose their order.
func (r *Restorer) nameSortedSegment(tx *txn.Tx, k Key, c class, since ticket.Time) message.SessionID {
	for _, s := range r.sorted[k] {
		if s.lastSince <= since && classOf(s.name) == c {
			s.lastSince = since
			return s.name
		}
	}
	name := nameSegment(k, c, ticket.ID{Run: r.id.Run, Time: tx.NewID().Time})
	r.sorted[k] = append(r.sorted[k], &sortedSegment{name, since})
	return name
}

func (p *partition) findSegment(name message.SessionID) *segment {
	for _, s := range p.segments {
		if s.Name == name {
			s.isIdle = false
			return s
		}
	}
	return p.addSegment(p.m.cfg.Store, name, msgstore.QueueInfo{})
}
