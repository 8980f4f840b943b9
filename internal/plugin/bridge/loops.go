package bridge

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Marker is the name of a user property with which brokers of this kind name their clusters to
// each other, and the clusters that a message has crossed. So a message does not go back to where
// it came from when each of two clusters has a bridge to the other. Other brokers are sent none.
const Marker = "mqadmin-bridge"

// clusterOf returns the cluster that answered a CONNECT, "" if it is a broker of another kind.
func clusterOf(ack *packet.Connack) string {
	for _, u := range ack.User {
		if u.Name == Marker {
			return u.Value
		}
	}
	return ""
}

// hasBeenIn reports whether a message has crossed a cluster.
func hasBeenIn(p *packet.Publish, cluster string) bool {
	return p.Properties != nil && slices.Contains(p.Properties.User, message.UserProperty{Name: Marker, Value: cluster})
}

// marks has the properties that record from which cluster a message comes, by cluster.
type marks map[string]*message.Properties

func (m marks) find(cluster string) *message.Properties {
	if m[cluster] == nil {
		m[cluster] = &message.Properties{User: []message.UserProperty{{Name: Marker, Value: cluster}}}
	}
	return m[cluster]
}

// addMark adds a mark to the properties of a message. Those without any share the mark.
func addMark(p *packet.Publish, mark *message.Properties) {
	if p.Properties == nil {
		p.Properties = mark
		return
	}
	all := *p.Properties
	all.User = append(slices.Clip(all.User), mark.User...)
	p.Properties = &all
}

// echoTime is how long a message may take to come back from the remote broker.
const echoTime = 30 * time.Second

// maxEchoes bounds the messages that are remembered.
const maxEchoes = 100_000

// echoes recognises the bridge's own messages when they come back, from brokers that know no No
// Local: each message that was sent under a topic that the bridge is subscribed to comes back once.
// A nil echoes recognises nothing. It is guarded by relay.mu.
type echoes struct {
	subscribed func(name string) bool
	seed       maphash.Seed
	until      map[uint64][]time.Time
	count      int
	swept      time.Time
}

func newEchoes(subscribed func(string) bool) *echoes {
	return &echoes{subscribed: subscribed, seed: maphash.MakeSeed(), until: map[uint64][]time.Time{}, swept: time.Now()}
}

func (e *echoes) key(p *packet.Publish) uint64 {
	var h maphash.Hash
	h.SetSeed(e.seed)
	_, _ = h.WriteString(p.Topic) // never fails
	_ = h.WriteByte(0)
	_, _ = h.Write(p.Payload)
	return h.Sum64()
}

// recordSent remembers a message that was sent.
func (e *echoes) recordSent(p *packet.Publish) {
	if e == nil || !e.subscribed(p.Topic) {
		return
	}
	k, now := e.key(p), time.Now()
	if now.Sub(e.swept) > echoTime || e.count >= maxEchoes {
		e.sweep(now)
	}
	if e.count < maxEchoes {
		e.until[k] = append(e.until[k], now.Add(echoTime))
		e.count++
	}
}

func (e *echoes) sweep(now time.Time) {
	e.swept = now
	for k, list := range e.until {
		for len(list) > 0 && list[0].Before(now) {
			list = list[1:]
			e.count--
		}
		if e.until[k] = list; len(list) == 0 {
			delete(e.until, k)
		}
	}
}

// consumeEcho reports whether an incoming message is one that the bridge has sent. Each sent message matches only once.
func (e *echoes) consumeEcho(p *packet.Publish) bool {
	if e == nil {
		return false
	}
	k, now := e.key(p), time.Now()
	list := e.until[k]
	if len(list) == 0 {
		return false
	}
	if e.until[k] = list[1:]; len(list) == 1 {
		delete(e.until, k)
	}
	e.count--
	return list[0].After(now)
}
