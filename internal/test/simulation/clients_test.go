package simulation_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// actor is a client of the workload. One goroutine at a time uses it.
type actor struct {
	*simulation.Client
	w      *workload
	rng    *rand.Rand
	node   *simulation.Node // for its next connection
	stays  bool             // on that node
	dialed time.Time        // when its last attempt to connect ended
	part   int              // of the workload; see workload.source
	due    time.Time        // when its next round begins
}

func (w *workload) newActor(id string, part int, durable bool) actor {
	rng := w.source(part)
	a := actor{Client: w.newClient(id, pick[byte](rng, 4, 5), durable), w: w, rng: rng, part: part, node: w.anyNode(rng)}
	a.Timeout = pick(rng, 2*time.Second, 6*time.Second, 12*time.Second)
	a.ReusesIDs, a.DeliversAtRelease = rng.IntN(2) == 0, rng.IntN(2) == 0
	if w.plan.lifetime > 0 {
		a.Lifetime, a.Expiry = w.plan.lifetime, w.plan.lifetime
	}
	return a
}

// planRound returns the time until the next round, which is due d after the last one was. A round that takes longer in a repeat of the
// seed therefore does not shift the later ones. After a long delay, the rounds begin anew at a whole second.
func (a *actor) planRound(d time.Duration) time.Duration {
	if time.Since(a.due).Abs() > time.Second {
		a.due = time.Now().Truncate(time.Second)
	}
	a.due = a.due.Add(d)
	return max(time.Until(a.due), time.Millisecond)
}

// beginRound makes the choices of a round independent of the number of choices in earlier ones.
func (a *actor) beginRound() {
	a.rng = rand.New(rand.NewPCG(a.w.source(a.part).Uint64(), uint64(a.due.UnixNano())))
}

// dial connects to the actor's node with Connect or TakeOver.
func (a *actor) dial(how func(*simulation.Node) (bool, error)) (present bool, err error) {
	present, err = how(a.node)
	a.dialed = time.Now()
	return present, err
}

// move chooses the node for the next connection. It prefers nodes with a fault, which may refuse the client.
func (a *actor) move() {
	if a.stays {
		return
	}
	if a.w.plan.isStrict {
		a.node = a.chooseNextNode()
		return
	}
	a.node = a.w.anyNode(a.rng)
	if troubled := a.w.troubledNodes(); a.rng.IntN(3) == 0 && len(troubled) > 0 {
		a.node = troubled[a.w.c.Number(len(troubled))]
	}
}

// publisher has a durable session and publishes numbered messages.
type publisher struct {
	actor
	stirred chan struct{}
	sent    []*simulation.Sending
	feeds   bool // the group of the job plan
	// ownTopic gets all messages of the publisher, if it is set.
	ownTopic string
	// counterTopics are the topics that sendCounter has used.
	counterTopics []string
}

func (w *workload) addPublisher(id string, n *simulation.Node, roams bool) *publisher {
	p := &publisher{actor: w.newActor(id, 10+len(w.pubs), true), stirred: make(chan struct{})}
	p.node, p.stays = n, !roams
	w.pubs = append(w.pubs, p)
	return p
}

func (p *publisher) run() {
	if p.ownTopic == cameraTopic {
		p.film()
		return
	}
	if p.w.plan.isStrict {
		p.runSteadily()
		return
	}
	if p.feeds {
		p.feed()
		return
	}
	for !p.w.over() {
		if p.Connected() == nil {
			p.move()
			if _, err := p.dial(p.Connect); err != nil {
				pause(p.rng, p.w.pace(time.Second))
				continue
			}
		}
		switch n := p.rng.IntN(40); {
		case n == 0 || p.isStuck():
			p.Drop()
		case n == 1:
			p.Disconnect()
		case n < 6 && !p.stays:
			p.send()
			p.move()
			_, _ = p.dial(p.TakeOver)
		default:
			p.send()
		}
		p.awaitRound()
	}
}

// awaitRound sends a burst whenever the publisher is stirred before its next round.
func (p *publisher) awaitRound() {
	defer p.beginRound()
	due := time.After(p.planRound(between(p.rng, time.Millisecond, p.w.pace(1500*time.Millisecond))))
	for {
		select {
		case <-due:
			return
		case <-p.stirred:
			for range 3 {
				pause(p.rng, 2*p.w.plan.delay)
				p.send()
			}
		}
	}
}

// isStuck reports whether a message has had no answer for so long that a keep-alive would have ended the connection.
func (p *publisher) isStuck() bool {
	if p.Open() == 0 || time.Since(p.dialed) < 8*time.Second {
		return false
	}
	return slices.ContainsFunc(p.sent, func(s *simulation.Sending) bool {
		select {
		case <-s.Done():
			return false
		default:
			return time.Since(s.Began) > 8*time.Second
		}
	})
}

func (p *publisher) send() {
	if p.Connected() == nil || p.Open() >= 6 {
		return
	}
	topic, qos, retain := pick(p.rng, "t/0", "t/0", "t/1"), pick[byte](p.rng, 0, 1, 1, 2, 2, 2), false
	if p.w.plan.basic && !p.stays {
		qos = min(qos, 1)
	}
	if p.rng.IntN(8) == 0 {
		topic, qos, retain = "r/"+p.ID, 1, true
	}
	payload := fmt.Sprintf("%s:%s:q%d:%04d", p.ID, topic, qos, len(p.sent))
	p.sent = append(p.sent, p.Publish(topic, payload, qos, retain))
}

// complete returns an error while messages have no answer. MQTT 3 has no negative acknowledgement, so a
// refused message is sent again only on the next connection.
func (p *publisher) complete() error {
	if p.Open() > 0 {
		time.Sleep(time.Second)
	}
	if p.Open() == 0 {
		return nil
	}
	p.Timeout = time.Minute
	if _, err := p.dial(p.Connect); err != nil {
		return err
	}
	return fmt.Errorf("%d exchanges are open", p.Open())
}

// subscriber reads one filter. A durable one subscribes only once, so that a lost subscription shows.
type subscriber struct {
	actor
	filter        string
	others        []string // further filters
	group         string   // of a shared subscription
	qos           byte
	sleeps        bool // it is offline most of the time
	steady        bool // it never ends a connection itself
	recurs        bool // its session expires between its runs
	hasSubscribed bool
}

func (w *workload) addSubscriber(id, filter string, durable bool) *subscriber {
	s := &subscriber{actor: w.newActor(id, 50+len(w.subs), durable), filter: filter, qos: 2}
	w.subs = append(w.subs, s)
	return s
}

func (s *subscriber) run() {
	if s.recurs {
		s.recur()
		return
	}
	for !s.w.over() {
		if s.sleeps {
			s.Drop()
			s.sleep()
		}
		if s.ensureConnected() != nil {
			pause(s.rng, s.w.pace(2*time.Second))
			s.move()
			continue
		}
		if s.steady {
			s.wait(time.Hour)
			s.move()
			continue
		}
		longest := 5 * time.Second
		if s.stays {
			longest *= 4
		}
		s.wait(s.planRound(between(s.rng, time.Millisecond, s.w.pace(longest))))
		s.beginRound()
		s.changeConnection()
	}
}

// sleep waits offline for a time, and chooses the next node. If a node is cut off meanwhile, the client
// tries that one at once: a refused attempt can move a session that then stays offline.
func (s *subscriber) sleep() {
	known := len(s.w.troubledNodes())
	end := time.Now().Add(between(s.rng, 3*time.Second, pick(s.rng, 8*time.Second, 40*time.Second)))
	for ; time.Now().Before(end) && !s.w.over(); time.Sleep(500 * time.Millisecond) {
		troubled := s.w.troubledNodes()
		if len(troubled) > known {
			s.node = troubled[len(troubled)-1]
			return
		}
		known = len(troubled)
	}
	s.move()
}

// wait sleeps for a time, or until the connection or the workload ends.
func (s *subscriber) wait(d time.Duration) {
	gone := s.Gone()
	for end := time.Now().Add(d); time.Now().Before(end) && !s.w.over(); {
		select {
		case <-gone:
			pause(s.rng, time.Second)
			return
		case <-time.After(min(time.Until(end), time.Second)):
		}
	}
}

// changeConnection ends the connection in one of the ways that clients do.
func (s *subscriber) changeConnection() {
	s.move()
	s.w.stir()
	switch s.rng.IntN(6) {
	case 0, 1:
		s.Drop()
	case 2:
		s.Disconnect()
	case 3:
		s.Drop()
		_ = s.Abort(s.node)
		s.move()
		pause(s.rng, time.Second)
	default:
		_ = s.connect(s.TakeOver)
	}
}

func (s *subscriber) ensureConnected() error {
	if s.Connected() != nil {
		return nil
	}
	if s.w.over() {
		s.Timeout = time.Minute
	}
	return s.connect(s.Connect)
}

// connect connects, and subscribes if the session is new.
func (s *subscriber) connect(how func(*simulation.Node) (bool, error)) error {
	if _, err := s.dial(how); err != nil || s.Durable && s.hasSubscribed && !s.recurs {
		return err
	}
	if err := s.Subscribe(s.filter, s.qos, s.others...); err != nil {
		s.Drop()
		return err
	}
	s.hasSubscribed = true
	return nil
}

func (s *subscriber) recordHistory() *record.Subscriber {
	topics := []string{"t/0", "t/1"}
	if s.filter == topics[0] {
		topics = topics[:1]
	}
	if s.group == jobGroup || strings.HasSuffix(s.filter, jobFilter) {
		topics = s.w.listJobTopics()
	}
	if strings.HasSuffix(s.filter, orderTopic) {
		topics = []string{orderTopic}
	}
	client := s.Record()
	if s.recurs {
		client.Expiry = time.Duration(s.Expiry) * time.Second
	}
	return &record.Subscriber{
		Client: client, Topics: topics, Group: s.group, QoS: s.qos, Work: s.Work, Receipts: s.Receipts(),
		WatchesWills: slices.Contains(s.others, willFilter),
	}
}
