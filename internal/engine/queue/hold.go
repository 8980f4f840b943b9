package queue

import "time"

// A client can be connected while a former owner still has older messages: that node has failed to answer, or has only just become
// reachable. The queue then holds its waiting messages, so that the merge can put the older ones before them. Only the order depends
// on a hold, so it has a time limit, and ends before a limit of the queue would drop a message.

// isHeld reports whether a message must not enter the window yet. Jobs have no order that a merge could restore.
func (v move) isHeld(e *entry) bool { return v.hold != nil && !e.isJob() }

// updateHold begins or ends the hold. q.mu is held.
func (q *Queue) updateHold() {
	var left time.Duration
	if q.att != nil && q.m.cfg.FindHoldTime != nil && !q.isHalfFull() {
		left = q.m.cfg.FindHoldTime(q.sessionID())
	}
	switch v := &q.move; {
	case v.hold == nil && left > 0:
		v.hold = q.m.cfg.Txns.AfterFunc(left, q.onHoldOver)
	case v.hold != nil && left <= 0:
		v.hold.Reset(0) // its goroutine may wake the connection, which a holder of q.mu may not
	}
}

func (q *Queue) onHoldOver() {
	q.mu.Lock()
	q.move.hold = nil
	q.updateHold() // a link may have come up meanwhile
	q.mu.Unlock()
	q.wakeConsumer()
}

// isHalfFull reports whether the waiting messages use half of a limit for online sessions. q.mu is held.
func (q *Queue) isHalfFull() bool {
	o := q.opts
	count := q.countUnblocked()
	if q.onlineLimit() < 0 { // MaxOnline may still apply to QoS 0
		count = q.backlog.memory.Len()
	}
	hasMany := o.MaxOnline >= 0 && count >= o.MaxOnline/2
	isLarge := o.MaxOnlineBytes > 0 && int64(q.backlog.memory.bytes) >= o.MaxOnlineBytes/2
	return hasMany || isLarge || q.isOverBudget()
}
