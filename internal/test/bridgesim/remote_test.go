package bridgesim

import (
	"bytes"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const (
	remoteAddress = "127.0.0.1:1999"
	// remoteWindow is the window of mosquitto, in both directions.
	remoteWindow = 20
)

// Verdicts about a packet, beside reason codes.
const (
	accept packet.Reason = 0
	hangUp packet.Reason = 0xFE
	ignore packet.Reason = 0xFF
)

// remote is the model of a remote broker with one client, the bridge. Like mosquitto it discards messages of QoS 2
// beyond its window, and acknowledges them to a client of MQTT 3.
type remote struct {
	c  *simulation.Cluster
	wg sync.WaitGroup

	mu sync.Mutex // guards the fields below
	// judge decides about each packet from the bridge; nil accepts all.
	judge func(packet.Packet) packet.Reason
	// breaksAt closes the connection instead of sending a packet.
	breaksAt func(packet.Packet) bool
	// deliversAtPubrel: a message of QoS 2 is lost if the session ends before its PUBREL, as in mosquitto.
	deliversAtPubrel bool
	maxQoS1          bool

	listener net.Listener
	link     *link
	session  *remoteSession
	retained map[string]string
	got      []arrival
	levels   []byte          // of all CONNECTs
	taken    map[string]bool // topics of the messages that the bridge has acknowledged
	// refusedAgain has the topics of the messages whose repetition was refused.
	refusedAgain map[string]bool
}

type arrival struct {
	packet.Publish
	at time.Time
}

// link is one connection.
type link struct {
	out        chan []byte
	version    byte
	isAccepted bool
}

type remoteSession struct {
	subs       map[string]message.Subscription
	unreleased map[uint16]packet.Publish // QoS 2 from the bridge, until PUBREL
	queue      []*outgoing
	lastID     uint16
}

type outgoing struct {
	packet.Publish
	sentOn     *link
	isReceived bool
}

func newRemote(c *simulation.Cluster) *remote {
	r := &remote{c: c, retained: map[string]string{}, taken: map[string]bool{}, refusedAgain: map[string]bool{}}
	c.T.Cleanup(func() { r.stop(); r.wg.Wait() })
	return r
}

// with calls fn while the remote broker does nothing else.
func (r *remote) with(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
}

func (r *remote) setJudge(fn func(packet.Packet) packet.Reason) { r.with(func() { r.judge = fn }) }

// judgePublishes is setJudge for PUBLISH alone.
func (r *remote) judgePublishes(fn func(*packet.Publish) packet.Reason) {
	r.setJudge(func(p packet.Packet) packet.Reason {
		if p, ok := p.(*packet.Publish); ok {
			return fn(p)
		}
		return accept
	})
}

func (r *remote) start() {
	l, err := r.c.Listen("remote", remoteAddress)
	if err != nil {
		r.c.T.Fatal(err)
	}
	r.c.History.Add("remote", "starts")
	r.with(func() { r.listener = l })
	r.wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			r.wg.Go(func() { r.serve(nc) })
		}
	})
}

func (r *remote) stop() {
	r.with(func() {
		if r.listener != nil {
			r.c.History.Add("remote", "stops")
			r.listener.Close()
			r.listener = nil
		}
		r.closeLink()
	})
}

// forget ends the session. With all, the retained messages are lost too.
func (r *remote) forget(all bool) {
	r.with(func() {
		r.c.History.Add("remote", "loses its session")
		r.closeLink()
		if r.session = nil; all {
			clear(r.retained)
		}
	})
}

func (r *remote) closeLink() {
	if r.link != nil {
		close(r.link.out)
		r.link = nil
	}
}

func (r *remote) serve(nc net.Conn) {
	l := &link{out: make(chan []byte, 4096)}
	defer r.with(func() {
		if r.link == l {
			r.closeLink()
		}
	})
	defer nc.Close()
	var d packet.Decoder
	var in []byte
	for b := make([]byte, 8192); ; {
		p, n, err := d.Decode(in)
		if err != nil {
			r.c.T.Errorf("the bridge has sent an invalid packet: %v", err)
			return
		}
		if p == nil {
			if n, err = nc.Read(b); err != nil {
				return
			}
			in = append(in, b[:n]...)
			continue
		}
		in = in[n:]
		r.with(func() {
			if _, ok := p.(*packet.Connect); ok {
				r.closeLink()
				r.link, l.version = l, d.Version
				r.wg.Go(func() {
					defer nc.Close()
					for b := range l.out {
						nc.Write(b)
					}
				})
			}
			if r.link == l {
				r.handle(p)
			}
		})
	}
}

func (r *remote) send(p packet.Packet) {
	switch {
	case r.link == nil:
	case r.breaksAt != nil && r.breaksAt(p):
		r.c.History.Add("remote", "closes instead of sending %s", p.Type())
		r.closeLink()
	default:
		r.link.out <- packet.Append(nil, r.link.version, p)
	}
}

func (r *remote) handle(p packet.Packet) {
	if c, ok := p.(*packet.Connect); ok {
		r.levels = append(r.levels, levelOf(c))
	}
	verdict := accept
	if r.listener == nil {
		verdict = hangUp
	} else if r.judge != nil {
		verdict = r.judge(p)
	}
	if p, ok := p.(*packet.Publish); ok {
		r.c.History.Add("remote", "PUBLISH %s qos=%d id=%d dup=%v retain=%v: %#x", p.Topic, p.QoS, p.PacketID, p.Dup, p.Retain, byte(verdict))
		if verdict != accept && verdict != ignore && r.link.version != packet.V5 { // MQTT 3 cannot refuse
			verdict = hangUp
		}
	}
	switch verdict {
	case hangUp:
		r.c.History.Add("remote", "closes at %s", p.Type())
		r.closeLink()
		return
	case ignore:
		return
	}
	switch p := p.(type) {
	case *packet.Connect:
		r.onConnect(p, verdict)
	case *packet.Publish:
		r.onPublish(p, verdict)
	case *packet.Ack:
		r.onAck(p)
	case *packet.Subscribe:
		r.onSubscribe(p, verdict)
	case *packet.Pingreq:
		r.send(&packet.Pingresp{})
	case *packet.Disconnect:
		r.closeLink()
	}
	r.sendQueue()
}

func levelOf(c *packet.Connect) byte {
	if c.Bridge {
		return c.Version | 0x80
	}
	return c.Version
}

func (r *remote) onConnect(p *packet.Connect, verdict packet.Reason) {
	if verdict != accept {
		r.send(&packet.Connack{Reason: verdict})
		r.closeLink()
		return
	}
	r.link.isAccepted = true
	present := r.session != nil && !p.CleanStart
	if !present {
		r.session = &remoteSession{subs: map[string]message.Subscription{}, unreleased: map[uint16]packet.Publish{}}
	}
	r.c.History.Add("remote", "CONNECT level %d, session present %v", levelOf(p), present)
	r.send(&packet.Connack{SessionPresent: present, ReceiveMaximum: remoteWindow, HasMaximumQoS: r.maxQoS1, MaximumQoS: 1})
}

func (r *remote) onPublish(p *packet.Publish, verdict packet.Reason) {
	s, m := r.session, *p
	m.Payload = bytes.Clone(p.Payload)
	_, isUnreleased := s.unreleased[p.PacketID]
	switch {
	case p.QoS == 2 && isUnreleased:
		verdict = accept
	case verdict != accept:
		if p.Dup {
			r.refusedAgain[p.Topic] = true
		}
	case p.QoS == 2 && len(s.unreleased) >= remoteWindow:
		verdict = packet.QuotaExceeded
	case p.QoS == 2:
		if s.unreleased[p.PacketID] = m; !r.deliversAtPubrel {
			r.deliver(m)
		}
	default:
		r.deliver(m)
	}
	if p.QoS > 0 {
		r.send(&packet.Ack{Kind: packet.TypePuback + packet.Type(p.QoS-1), PacketID: p.PacketID, Reason: verdict})
	}
}

func (r *remote) deliver(p packet.Publish) {
	r.got = append(r.got, arrival{p, time.Now()})
	r.retain(p)
}

func (r *remote) retain(p packet.Publish) {
	switch {
	case !p.Retain:
	case len(p.Payload) == 0:
		delete(r.retained, p.Topic)
	default:
		r.retained[p.Topic] = string(p.Payload)
	}
}

func (r *remote) onAck(p *packet.Ack) {
	s := r.session
	if p.Kind == packet.TypePubrel {
		if m, ok := s.unreleased[p.PacketID]; ok && r.deliversAtPubrel {
			r.deliver(m)
		}
		delete(s.unreleased, p.PacketID)
		r.send(&packet.Ack{Kind: packet.TypePubcomp, PacketID: p.PacketID})
		return
	}
	i := slices.IndexFunc(s.queue, func(o *outgoing) bool { return o.PacketID == p.PacketID })
	if i < 0 {
		r.c.T.Errorf("the bridge has sent %s for the unknown identifier %d", p.Kind, p.PacketID)
		return
	}
	o := s.queue[i]
	r.taken[o.Topic] = true
	if p.Kind == packet.TypePubrec {
		o.isReceived, o.sentOn = true, nil
		return
	}
	s.queue = slices.Delete(s.queue, i, i+1)
}

func (r *remote) onSubscribe(p *packet.Subscribe, verdict packet.Reason) {
	ack := &packet.Suback{PacketID: p.PacketID}
	for _, sub := range p.Subscriptions {
		if verdict != accept {
			ack.Reasons = append(ack.Reasons, verdict)
			continue
		}
		_, existed := r.session.subs[sub.Filter]
		r.session.subs[sub.Filter], ack.Reasons = sub, append(ack.Reasons, packet.Reason(sub.QoS))
		for _, name := range slices.Sorted(maps.Keys(r.retained)) {
			if topic.Match(sub.Filter, name) && !(existed && sub.RetainHandling == 1) {
				r.enqueue(packet.Publish{Topic: name, Payload: []byte(r.retained[name]), QoS: 1, Retain: true})
			}
		}
	}
	r.send(ack)
}

// publish is a PUBLISH of another client of the remote broker, with QoS 1 or 2.
func (r *remote) publish(name, payload string, qos byte, retain bool) {
	r.with(func() {
		p := packet.Publish{Topic: name, Payload: []byte(payload), QoS: qos, Retain: retain}
		r.retain(p)
		if r.session != nil && slices.ContainsFunc(slices.Collect(maps.Keys(r.session.subs)), func(f string) bool { return topic.Match(f, name) }) {
			r.enqueue(p)
			r.sendQueue()
		}
	})
}

func (r *remote) enqueue(p packet.Publish) {
	r.session.lastID++
	p.PacketID = r.session.lastID
	r.session.queue = append(r.session.queue, &outgoing{Publish: p})
}

// sendQueue sends the packets of the window that the present connection has not had.
func (r *remote) sendQueue() {
	if r.session == nil || r.link == nil || !r.link.isAccepted {
		return
	}
	for _, o := range r.session.queue[:min(len(r.session.queue), remoteWindow)] {
		if r.link == nil || o.sentOn == r.link {
			continue
		}
		if o.sentOn = r.link; o.isReceived {
			r.send(&packet.Ack{Kind: packet.TypePubrel, PacketID: o.PacketID})
			continue
		}
		r.c.History.Add("remote", "sends %s qos=%d id=%d dup=%v", o.Topic, o.QoS, o.PacketID, o.Dup)
		r.send(&o.Publish)
		o.Dup = true
	}
}

// payloads returns those that have arrived, in their order.
func (r *remote) payloads() (list []string) {
	r.with(func() {
		for _, a := range r.got {
			list = append(list, string(a.Payload))
		}
	})
	return list
}

func (r *remote) filters() (list []string) {
	r.with(func() {
		if r.session != nil {
			list = slices.Sorted(maps.Keys(r.session.subs))
		}
	})
	return list
}
