package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
