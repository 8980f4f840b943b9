package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// id is the part of a segment's name that is unique in the cluster. It begins with the time of its creation.
func (s *segment) id() string {
	id, _, _ := strings.Cut(s.Name.ClientID[len(prefixSegment)+1:], "\x00")
	return id
}

func (s *segment) describe(it *disklist.Item) groupinfo.Job {
	j := &it.Entry.Job
	job := s.p.m.describeJob(it.Message, j)
	job.ID = fmt.Sprintf("%s-%08x", s.id(), it.Seq)
	if s.isRetrying() {
		job.Due = s.p.m.toWall(s.p.findDue(j))
	}
	return job
}

// parseID returns the sequence number 0 for an invalid ID.
func parseID(id string) (segmentID string, seq uint64) {
	segmentID, number, _ := strings.Cut(id, "-")
	seq, err := strconv.ParseUint(number, 16, 63)
	if err != nil {
		return segmentID, 0
	}
	return segmentID, seq
}

func timeOf(t ticket.Time) time.Time { return time.UnixMicro(int64(t)) }

// toWall converts a time of the steady clock for operators.
func (m *Manager) toWall(t ticket.Time) time.Time { return m.cfg.Txns.Clock().ToWall(timeOf(t)) }

// cursor is the unread part of a segment for a command or a listing, which reads one page in each transaction. Jobs may leave the segment
// between two pages.
type cursor struct {
	segment *segment
	// The range has the sequence numbers above after, up to and including last. last is fixed at the start, so later jobs are not visited.
	after, last uint64
	limit       int     // of a page; 0 for the default
	search      *search // nil except in a filtered listing
}

// selectSegments selects the present jobs in some segments of a group, or only the one with an ID.
func (m *Manager) selectSegments(k Key, isSelected func(*segment) bool, id string) (cursors []cursor) {
	p := m.partitions[k]
	if p == nil {
		return nil
	}
	segmentID, seq := parseID(id)
	for _, s := range p.segments {
		switch {
		case !isSelected(s) || s.Len() == 0:
		case id == "":
			cursors = append(cursors, cursor{segment: s, last: s.Last()})
		case s.id() == segmentID && seq > 0:
			cursors = append(cursors, cursor{segment: s, after: seq - 1, last: seq})
		}
	}
	return cursors
}

// selectFrom selects the jobs in some segments of a group whose ID is at least from, in the order of their IDs.
func (m *Manager) selectFrom(k Key, isSelected func(*segment) bool, from string) []cursor {
	segmentID, seq := parseID(from)
	cursors := m.selectSegments(k, func(s *segment) bool { return isSelected(s) && s.id() >= segmentID }, "")
	slices.SortFunc(cursors, func(a, b cursor) int { return strings.Compare(a.segment.id(), b.segment.id()) })
	if len(cursors) > 0 && cursors[0].segment.id() == segmentID {
		cursors[0].after = max(seq, 1) - 1
	}
	return cursors
}

// withPage runs fn in a transaction in which visitPage finds the next payloads in memory.
func (c *cursor) withPage(fn func(*txn.Tx)) { c.segment.WithPage(c.after, c.pageSize(), fn) }

func (c *cursor) pageSize() int {
	return int(min(c.last-c.after, uint64(cmp.Or(c.limit, disklist.PageSize))))
}

// visitPage calls fn for the next jobs, inside a transaction. After an error, the cursor is before the job that has failed.
func (c *cursor) visitPage(fn func(*disklist.Item) error) error {
	s := c.segment
	if s.Len() > 0 && !slices.Contains(s.p.segments, s) {
		return errors.New("a node has returned and taken its jobs back; repeat the command")
	}
	page, err := s.Peek(c.after, c.pageSize())
	if len(page) == 0 {
		c.after = c.last
	}
	for _, it := range page {
		if err == nil && it.Seq <= c.last && !s.gone.Has(ticket.Time(it.Seq)) {
			err = fn(it)
		}
		if err != nil {
			return err
		}
		c.after = it.Seq
	}
	return err
}

// visitRest calls visit for the remaining jobs, with one transaction for each page.
func (c *cursor) visitRest(ctx context.Context, visit func(*disklist.Item)) (err error) {
	for err == nil && c.after < c.last {
		c.withPage(func(*txn.Tx) {
			err = c.visitPage(func(it *disklist.Item) error {
				visit(it)
				return ctx.Err()
			})
		})
	}
	return err
}

// visitSegments calls visit outside of a transaction, with the descriptions of some jobs, until it returns false.
func visitSegments[T any](cursors []cursor, describe func(*segment, *disklist.Item) T, visit func(T) bool) (err error) {
	for _, c := range cursors {
		for c.after < c.last {
			var page []T
			c.withPage(func(*txn.Tx) {
				err = c.searchPage(func(it *disklist.Item) error {
					page = append(page, describe(c.segment, it))
					return nil
				})
			})
			if err != nil || slices.ContainsFunc(page, func(job T) bool { return !visit(job) }) {
				return err
			}
		}
	}
	return nil
}

// A page token has one position for all nodes, so each page asks a node again about the messages that it has already searched. The node
// therefore remembers for a short time what a listing has found in each segment. A segment only grows at its end, so that knowledge
// stays true when messages arrive, leave or move to another node. A position for each node in the token would not.

const (
	// listingLifetime is how long a listing is remembered after its last page.
	listingLifetime = 30 * time.Second
	maxListings     = 16
	// maxMisses limits the spans that a listing remembers of one segment. A page of 1,000 rows needs at most half as many.
	maxMisses = 4096
	// shortestSkip is the number of messages from which it is cheaper to end a page than to read on.
	shortestSkip = 16
)

// listings has the knowledge of recent listings, by their selections. It is guarded by the transaction lock.
type listings[S comparable, V any] map[S]*listing[V]

type listing[V any] struct {
	segments map[*segment]V
	usedAt   time.Time
	expiry   *time.Timer
}

// renew returns what earlier pages of a listing have found in each segment. The caller adds to the map, which is kept for listingLifetime.
func (all listings[S, V]) renew(txns *txn.Manager, selection S) map[*segment]V {
	l := all[selection]
	if l == nil {
		all.makeRoom()
		l = &listing[V]{segments: map[*segment]V{}}
		l.expiry = time.AfterFunc(listingLifetime, func() {
			txns.Do(func(*txn.Tx) { all.forgetIdle(listingLifetime) })
		})
		all[selection] = l
	}
	l.usedAt = time.Now()
	l.expiry.Reset(listingLifetime)
	return l.segments
}

func (all listings[S, V]) makeRoom() {
	if len(all) >= maxListings {
		all.forget(slices.MinFunc(slices.Collect(maps.Keys(all)), func(a, b S) int { return all[a].usedAt.Compare(all[b].usedAt) }))
	}
}

func (all listings[S, V]) forgetIdle(idle time.Duration) {
	for selection, l := range all {
		if time.Since(l.usedAt) >= idle {
			all.forget(selection)
		}
	}
}

func (all listings[S, V]) forget(selection S) {
	all[selection].expiry.Stop()
	delete(all, selection)
}

// search lets a cursor skip the messages that earlier pages of a filtered listing did not select. It is used inside of transactions.
type search struct {
	isSelected func(*segment, *disklist.Item) bool
	// misses has the sequence numbers of those messages.
	misses map[*segment]ticket.Spans
}

// beginSearch attaches a search to a cursor. selection is a comparable value that determines the result of isSelected.
func (c *cursor) beginSearch(selection any, isSelected func(*segment, *disklist.Item) bool) {
	m := c.segment.p.m
	c.search = &search{isSelected: isSelected, misses: m.searches.renew(m.cfg.Txns, selection)}
	if misses := c.search.misses[c.segment]; len(misses) > maxMisses/2 {
		c.search.misses[c.segment] = slices.Clone(c.findMissesAhead())
	}
	c.skipMisses()
}

// searchPage is visitPage for a cursor that may have a search. fn also gets those unselected messages that are read.
func (c *cursor) searchPage(fn func(*disklist.Item) error) error {
	if c.search == nil {
		return c.visitPage(fn)
	}
	err := c.visitPage(func(it *disklist.Item) error {
		if misses := c.search.misses[c.segment]; len(misses) < maxMisses && !c.search.isSelected(c.segment, it) {
			misses.Add(ticket.Span{After: ticket.Time(c.after), Until: ticket.Time(it.Seq)})
			c.search.misses[c.segment] = misses
		}
		return fn(it)
	})
	c.skipMisses()
	return err
}

func (c *cursor) findMissesAhead() ticket.Spans {
	misses := c.search.misses[c.segment]
	return misses[sort.Search(len(misses), func(i int) bool { return uint64(misses[i].Until) > c.after }):]
}

// skipMisses moves the cursor past the misses that it has reached, and ends its next page before the next long span of them.
func (c *cursor) skipMisses() {
	c.limit = 0
	for _, span := range c.findMissesAhead() {
		switch distance := uint64(span.After) - c.after; {
		case c.after >= c.last:
			return
		case uint64(span.After) <= c.after:
			c.after = min(uint64(span.Until), c.last)
		case distance >= disklist.PageSize:
			return
		case span.Until-span.After >= shortestSkip:
			c.limit = int(distance)
			return
		}
	}
}
