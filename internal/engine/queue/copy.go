package queue

// Copy represents the copy that another node keeps of a message of a clean session. The
// session got the message as a member of a shared group; if this node fails, the other one
// sends its copy to another member. Implemented by copies.Remote, whose package explains why.
// Neither method may block or call back into the queue.
type Copy interface {
	// Ask asks for permission to send the message to the client. A message of QoS 2 must not
	// reach another member after that. answer is called once; false means that another
	// member has the message.
	Ask(answer func(bool))
	// Delete has the other node delete the copy, because the client has the message, or no client
	// will get it.
	Delete()
}

// deleteCopy deletes the copy that another node keeps of e.
func (e *entry) deleteCopy() {
	if e.copy != nil {
		e.copy.Delete()
		e.copy = nil
	}
}

// confirmCopies asks the nodes with copies of the messages for permission to send them. The
// messages wait for the answers.
func (q *Queue) confirmCopies(entries []*entry) {
	for _, e := range entries {
		q.lock()
		c := e.copy
		q.mu.Unlock()
		if c == nil { // the session has ended
			continue
		}
		c.Ask(func(ok bool) {
			q.lock()
			if ok {
				e.ready = true
			} else if e.state != entryRemoved {
				e.copy = nil
				q.inflight.removeEntry(e)
			}
			a := q.att
			q.mu.Unlock()
			a.wake()
		})
	}
}
