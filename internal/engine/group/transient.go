package group

import (
	"math"

	"github.com/mqadmin/mqadmin/internal/engine/diskshare"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// A group that is not declared, and has had only clean members, is transient. Nobody has asked the broker to keep its jobs, so a client
// that has hung or left must not fill the disk with them. When room is short, its oldest dead letters and jobs are dropped.

// promise says whether anybody has asked the broker to keep the entries of a partition, by declaring the group or by joining it with a
// durable session.
type promise byte

const (
	// promiseUnknown: this process has seen neither a member nor a stored segment of the group.
	promiseUnknown promise = iota
	// promiseNone: the group has had only clean members.
	promiseNone
	// promiseMade: the group has been declared, or has had a durable member.
	promiseMade
)

// updatePromise follows a change of the members or of the declaration. A promise lasts for as long as the partition has segments.
func (p *partition) updatePromise() {
	switch {
	case p.declared != nil || p.pool.Durable > 0:
		p.promise = promiseMade
	case p.pool.All > 0 && (p.promise == promiseUnknown || len(p.segments) == 0):
		p.promise = promiseNone
	}
}

// restorePromise is called for each stored segment.
func (p *partition) restorePromise(s *segment) {
	switch {
	case isTransientSegment(s.id()):
		p.promise = max(p.promise, promiseNone)
	case s.Len() > 0 && !s.isRetrying():
		p.promise = promiseMade
	}
}

// isTransient is false if the operator has asked for refusals.
func (p *partition) isTransient() bool {
	return p.promise == promiseNone && p.overflow() != groupinfo.Refuse
}

// classifyJobs returns the class of the waiting jobs. Dead letters are always left over.
func (p *partition) classifyJobs() diskshare.Class {
	if p.roster == nil {
		return diskshare.Leftover
	}
	return diskshare.Expendable
}

// mustGiveWay reports whether the entries of a class in a transient group exceed the room that others leave.
func (p *partition) mustGiveWay(c diskshare.Class) bool {
	disk := p.m.cfg.Disk
	hasLimit := disk.IsReached(c, math.MaxInt64)
	return hasLimit && p.isTransient() && disk.IsReached(c, p.describeDroppable(c).Bytes)
}

// describeDroppable measures the entries of a class that could be dropped now.
func (p *partition) describeDroppable(c diskshare.Class) diskshare.Backlog {
	droppable := p.measure(func(s *segment) bool {
		isInClass := s.isWaiting() && c == p.classifyJobs()
		if s.isDead() {
			isInClass = c == diskshare.Leftover
		}
		return isInClass && s.isOwn() && !s.mustStay()
	})
	return diskshare.Backlog{Class: c, Bytes: droppable.bytes}
}
