package queue

// Before a planned stop, or the planned end of one connection, a queue sends no new messages, so that the open exchanges can finish.

// StopSending makes all queues send nothing but PUBREL, and take no further jobs.
func (m *Manager) StopSending() { m.isStopping.Store(true) }

// StopSending does the same for one connection, until its end.
func (a *Attachment) StopSending() {
	q := a.q
	q.mu.Lock()
	hasChanged := q.att == a && a.isSending()
	a.isFinishing = true
	q.mu.Unlock()
	if hasChanged {
		q.reportCapacity()
		a.wake()
	}
}

// isSending reports whether the connection gets new messages. The caller has locked q.mu.
func (a *Attachment) isSending() bool { return !a.isFinishing && !a.q.m.isStopping.Load() }

// Exchanges counts the unfinished exchanges of a connection.
type Exchanges struct {
	// Outbound is the number of acknowledgements that the client owes, and Inbound that of its PUBREL packets.
	Outbound, Inbound int
	// IsFragile says that an outbound exchange is open which no later connection can finish, so a planned end should wait for it. That is
	// the case for a job or a QoS 2 message if the session ends with this connection, and for a job that would become a dead letter.
	IsFragile bool
}

// CountExchanges returns the unfinished exchanges of the connection.
func (a *Attachment) CountExchanges() (x Exchanges) {
	q := a.q
	q.lock()
	defer q.mu.Unlock()
	if q.att != a {
		return x
	}
	x.Inbound = q.inbound.len()
	endsWithConnection := !q.stored || q.expiry == 0
	for _, e := range q.inflight.byID.all() {
		switch {
		case e.isRetired():
			continue
		case e.state == entryReceived:
			x.Outbound++
		case e.sentHere:
			x.Outbound += int(e.qos)
		default:
			continue
		}
		switch {
		case x.IsFragile:
		case endsWithConnection:
			x.IsFragile = e.qos == 2 || e.isJob()
		default:
			x.IsFragile = e.qos == 2 && q.buriesIfInterrupted(e)
		}
	}
	return x
}

// SaveChanges passes to the store all changes that are only in memory.
func (m *Manager) SaveChanges() {
	m.wills.awaitPublished()
	for _, q := range m.everyQueue() {
		q.saveChanges()
	}
}
