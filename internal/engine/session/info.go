package session

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Each calls fn with every session of the node, online and offline, until it
// returns false.
func (m *Manager) Each(fn func(Info) bool) {
	m.cfg.Queues.Each(func(q queue.Info) bool { return fn(m.describeSession(q)) })
}

// Get returns the description of a session.
func (m *Manager) Get(id message.SessionID) (Info, bool) {
	q, ok := m.cfg.Queues.Info(id)
	if !ok {
		return Info{}, false
	}
	return m.describeSession(q), true
}

// CountConnections returns the number of connections of a session, and false if this node has no such session.
// It is cheaper than Get, for callers with very many sessions.
func (m *Manager) CountConnections(id message.SessionID) (connections int, ok bool) {
	if m.cfg.Queues.Get(id) == nil {
		return 0, false
	}
	return len(m.connsOf(id)), true
}

func (m *Manager) describeSession(q queue.Info) Info {
	i := Info{Info: q, DeliverMode: "fanout"}
	if m.cfg.Settings().DeliverMode == queue.Balance {
		i.DeliverMode = "balance"
	}
	for _, c := range m.connsOf(q.ID) {
		i.Connections = append(i.Connections, Connection{
			User: c.client.Username, Peer: c.listener.Peer, Protocol: c.protocolLevel(), StartedAt: time.Unix(0, c.startedAt),
			Listener: c.listener.Type + "." + c.listener.Name, HandoverWait: c.handoverWait, KeepAlive: c.keepAlive, Traffic: c.describeTraffic(),
		})
	}
	return i
}

func (c *conn) describeTraffic() Traffic {
	t := Traffic{MessagesReceived: c.received.Load(), MessagesSent: c.sent.Load(), BytesReceived: c.bytesReceived.Load(), BytesSent: c.bytesSent.Load()}
	if last := c.in.LastPacket(); last != 0 {
		t.LastPacket = time.Now().Add(-time.Since(last.Time())) // the date of last is wrong if the clock was set
	}
	return t
}

// Activity has the message counts of clients and topics in a short period.
type Activity struct {
	Period  time.Duration
	Clients []ClientActivity // the busiest first
	Topics  []TopicActivity  // the busiest first
}

// ClientActivity counts the messages from and to a client.
type ClientActivity struct {
	ID             message.SessionID
	Received, Sent uint64
}

// TopicActivity counts the messages that were published to a topic.
type TopicActivity struct {
	Mountpoint, Topic string
	Received          uint64
}

// Measure counts messages for a period, or until ctx ends. It returns the busiest clients and
// topics, at most limit of each.
func (m *Manager) Measure(ctx context.Context, period time.Duration, limit int) Activity {
	topics := newTopicCounter()
	m.countTopics(topics)
	defer m.stopCounting(topics)
	began := time.Now()
	counts := m.messageCounts(time.Time{})
	select {
	case <-time.After(period):
	case <-ctx.Done():
	}
	a := Activity{Period: time.Since(began), Topics: topics.busiest(limit)}
	for _, late := range m.messageCounts(began) {
		counts = append(counts, connectionCount{c: late.c})
	}
	clients := map[message.SessionID]ClientActivity{} // by session, as a session may have several connections
	for _, before := range counts {
		id := before.c.client.ID
		received, sent := before.c.received.Load()-before.received, before.c.sent.Load()-before.sent
		if received+sent > 0 {
			clients[id] = ClientActivity{id, clients[id].Received + received, clients[id].Sent + sent}
		}
	}
	a.Clients = slices.SortedFunc(maps.Values(clients), func(x, y ClientActivity) int {
		return cmp.Or(cmp.Compare(y.Received+y.Sent, x.Received+x.Sent), strings.Compare(x.ID.Key(), y.ID.Key()))
	})
	a.Clients = slices.Clip(a.Clients[:min(limit, len(a.Clients))])
	return a
}

// Messages returns the number of messages that came from clients and went to them so far.
func (m *Manager) Messages() (n uint64) {
	for v := range numVersions {
		n += m.count.publishReceived[v].Value() + m.count.publishSent[v].Value()
	}
	return n
}

// connectionCount has the message counts of a connection at one time.
type connectionCount struct {
	c              *conn
	received, sent uint64
}

// messageCounts returns the counts of all connections that began after a time.
func (m *Manager) messageCounts(after time.Time) []connectionCount {
	m.mu.Lock()
	defer m.mu.Unlock()
	var list []connectionCount
	if after.IsZero() {
		list = make([]connectionCount, 0, len(m.slots))
	}
	for _, s := range m.slots {
		for _, c := range s.conns {
			if !time.Unix(0, c.startedAt).After(after) {
				continue
			}
			list = append(list, connectionCount{c, c.received.Load(), c.sent.Load()})
		}
	}
	return list
}

// topicCounter counts messages by topic during a Measure. After sampleSize messages it counts only
// a sample.
type topicCounter struct {
	next        atomic.Pointer[topicCounter] // counter of another running Measure
	sampleEvery atomic.Uint32                // one of this many messages is counted, and stands for all of them

	mu      sync.Mutex // guards the fields below
	counts  map[TopicActivity]uint64
	sampled int // messages counted since sampleEvery was set
}

const (
	// maxCountedTopics limits the topics of a topicCounter. It ignores further ones.
	maxCountedTopics = 10_000
	// sampleSize is the number of counted messages after which the sampling rate is halved.
	sampleSize = 10_000
)

func newTopicCounter() *topicCounter {
	t := &topicCounter{counts: map[TopicActivity]uint64{}}
	t.sampleEvery.Store(1)
	return t
}

func (t *topicCounter) count(mountpoint, topic string) {
	every := t.sampleEvery.Load()
	if every > 1 && rand.Uint32N(every) > 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	key := TopicActivity{Mountpoint: mountpoint, Topic: topic}
	n, known := t.counts[key]
	if !known {
		if len(t.counts) == maxCountedTopics {
			return
		}
		key.Topic = strings.Clone(topic)
	}
	t.counts[key] = n + uint64(every)
	t.sampled++
	if t.sampled == sampleSize {
		t.sampled = 0
		t.sampleEvery.Store(2 * every)
	}
}

func (t *topicCounter) busiest(limit int) []TopicActivity {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]TopicActivity, 0, len(t.counts))
	for topic, n := range t.counts {
		topic.Received = n
		list = append(list, topic)
	}
	slices.SortFunc(list, func(x, y TopicActivity) int {
		return cmp.Or(cmp.Compare(y.Received, x.Received), strings.Compare(x.Topic, y.Topic), strings.Compare(x.Mountpoint, y.Mountpoint))
	})
	return slices.Clip(list[:min(limit, len(list))])
}

// countTopics adds t to the counters to which connections report each PUBLISH.
func (m *Manager) countTopics(t *topicCounter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.next.Store(m.topicCounters.Load())
	m.topicCounters.Store(t)
}

func (m *Manager) stopCounting(t *topicCounter) {
	m.mu.Lock()
	defer m.mu.Unlock()
	at := &m.topicCounters
	for at.Load() != t {
		at = &at.Load().next
	}
	at.Store(t.next.Load())
}

// countReceived counts a PUBLISH from the client. Only the reader calls it.
func (c *conn) countReceived(topic string) {
	c.received.Add(1)
	for t := c.m.topicCounters.Load(); t != nil; t = t.next.Load() {
		t.count(c.client.ID.Mountpoint, topic)
	}
}
