package group

import (
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/disklist"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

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
