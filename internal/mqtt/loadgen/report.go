package loadgen

import (
	"math"
	"math/bits"
	"sync"
	"time"
)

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

// ledger records which messages of a publisher the broker has accepted, and which have reached a member of the shared group.
// Totals would not do: a message can arrive without an acknowledgement, and would then hide the loss of another.
type ledger struct {
	mu                 sync.Mutex
	accepted, received numberSet
	missing            int64 // accepted and not received
}

func (l *ledger) recordAccepted(seq int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.accepted.add(seq) && !l.received.has(seq) {
		l.missing++
	}
}

func (l *ledger) recordReceived(seq int64) (isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isNew = l.received.add(seq)
	if isNew && l.accepted.has(seq) {
		l.missing--
	}
	return isNew
}

func (l *ledger) countMissing() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.missing
}

// numberSet takes one bit for each number after the first gap.
type numberSet struct {
	base  int64 // all lower numbers are in the set; a multiple of 64
	words []uint64
}

func (s *numberSet) has(n int64) bool {
	word := int((n - s.base) / 64)
	return n < s.base || word < len(s.words) && s.words[word]&(1<<(n%64)) != 0
}

func (s *numberSet) add(n int64) (isNew bool) {
	if s.has(n) {
		return false
	}
	word := int((n - s.base) / 64)
	for len(s.words) <= word {
		s.words = append(s.words, 0)
	}
	s.words[word] |= 1 << (n % 64)
	for len(s.words) > 0 && s.words[0] == math.MaxUint64 {
		s.base, s.words = s.base+64, s.words[1:]
	}
	return true
}

// Histogram counts durations with an error of at most 1/64.
type Histogram struct {
	count [64 << histogramBits]uint32
}

const histogramBits = 5

// Add counts a duration. A negative one counts as zero.
func (h *Histogram) Add(d time.Duration) { h.count[bucket(uint64(max(d, 0)))]++ }

// bucket keeps the highest histogramBits+1 bits of ns.
func bucket(ns uint64) int {
	shift := max(bits.Len64(ns)-histogramBits-1, 0)
	return shift<<histogramBits + int(ns>>shift)
}

// middle is the middle of a bucket, in nanoseconds.
func middle(b int) uint64 {
	if b < 2<<histogramBits {
		return uint64(b)
	}
	shift := b>>histogramBits - 1
	return uint64(b-shift<<histogramBits)<<shift + 1<<shift/2
}

func (h *Histogram) merge(o *Histogram) {
	for i, n := range o.count {
		h.count[i] += n
	}
}

// Quantile returns the duration that the share q of all durations does not exceed, or 0 if there are none.
func (h *Histogram) Quantile(q float64) time.Duration {
	var sum, seen uint64
	for _, n := range h.count {
		sum += uint64(n)
	}
	for b, n := range h.count {
		if seen += uint64(n); n > 0 && float64(seen) >= q*float64(sum) {
			return time.Duration(middle(b))
		}
	}
	return 0
}
