package queue

// This file has the steps of a planned stop.

// StopSending makes all queues send nothing but PUBREL, and take no further jobs.
func (m *Manager) StopSending() { m.isStopping.Store(true) }

// Exchanges counts the unfinished exchanges of a connection.
type Exchanges struct {
	// Outbound is the number of acknowledgements that the client owes, and Inbound that of its PUBREL packets.
	Outbound, Inbound int
	// IsFragile: an outbound QoS 2 exchange is open, and no later connection can finish it. Either the session ends with this connection,
	// or the job would become a dead letter.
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
		isQoS2 := false
		switch {
		case e.isRetired():
		case e.state == entryReceived:
			x.Outbound, isQoS2 = x.Outbound+1, true
		case e.sentHere:
			x.Outbound, isQoS2 = x.Outbound+int(e.qos), e.qos == 2
		}
		if isQoS2 && !x.IsFragile {
			x.IsFragile = endsWithConnection || q.buriesIfInterrupted(e)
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
