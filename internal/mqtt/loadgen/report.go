package loadgen

import "time"

// Counts are the numbers of messages so far.
type Counts struct {
	// Sent counts each message once, even if it was sent again after a reconnect.
	Sent int64
	// Accepted messages have a positive PUBACK or PUBREC, or were sent with QoS 0. Refused ones have a negative answer.
	Accepted, Refused int64
	// Received counts the first delivery of each copy, and Repeated all further ones.
	Received, Repeated int64
	// Missing copies were accepted, and have not arrived.
	Missing int64
	// IsPublishing is set while a publisher may send more, or waits for an acknowledgement.
	IsPublishing bool
}

// Report is the result of a flow.
type Report struct {
	Counts
	// PeakBacklog is the highest value of Missing that was seen.
	PeakBacklog int64
	// AcceptTime and ReceiveTime last from the start until the last message was accepted or received.
	AcceptTime, ReceiveTime time.Duration
	// LongestPause is the longest part of ReceiveTime in which no subscriber got a new message.
	LongestPause time.Duration
	// Latency ends at the subscriber, and AckLatency with PUBACK or PUBCOMP.
	Latency, AckLatency *Histogram
	Reconnects          int64
	// LastFault is the last error that the flow tolerated, or nil.
	LastFault error
}

// Counts returns the current numbers.
func (f *Flow) Counts() Counts {
	c := Counts{IsPublishing: f.senders.Load() > 0} // read first, so that no message is sent after its publisher was counted
	for _, p := range f.pubs {
		p.addCounts(&c)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	c.Received, c.Repeated = f.received, f.repeated.Load()
	return c
}

func (p *publisher) addCounts(c *Counts) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.Sent += p.sent.Load()
	c.Accepted += p.accepted
	c.Refused += p.refused
	c.IsPublishing = c.IsPublishing || p.oldest < p.sent.Load()
	if cfg := &p.flow.cfg; cfg.Shape == Shared {
		c.Missing += p.ledger.countMissing()
	} else {
		c.Missing += max(0, p.accepted*cfg.countCopies()-p.delivered.Load())
	}
}

func (f *Flow) recordArrivals(count int64, now time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.received += count
	f.longestPause = max(f.longestPause, now-f.lastArrivalAt)
	f.lastArrivalAt = max(f.lastArrivalAt, now)
}

// buildReport must not run before all goroutines have ended.
func (f *Flow) buildReport() Report {
	r := Report{
		Counts: f.Counts(), PeakBacklog: f.peakBacklog, ReceiveTime: f.lastArrivalAt, LongestPause: f.longestPause,
		Latency: new(Histogram), AckLatency: new(Histogram), Reconnects: f.reconnects.Load(),
	}
	for _, p := range f.pubs {
		r.AcceptTime = max(r.AcceptTime, p.lastAcceptedAt)
		r.AckLatency.merge(&p.ackLatency)
	}
	for _, s := range f.subs {
		r.Latency.merge(&s.latency)
	}
	if fault := f.lastFault.Load(); fault != nil {
		r.LastFault = *fault
	}
	return r
}
