package bridgesim

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var (
	seeds     = flag.Int("seeds", 6, "number of random runs")
	firstSeed = flag.Int("first-seed", 1, "seed of the first random run")
)

// TestRandomFaults publishes in both directions while the remote broker and our nodes fail. Then the accounts must
// close: acknowledged = delivered + waiting + counted as lost, message by message. The seed decides the version of
// MQTT, and whether a killed node restarts alone or is replaced by another member.
func TestRandomFaults(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		version, nodes := 3+seed%3, 1
		if seed%4 == 0 {
			nodes = 3
		}
		t.Run(fmt.Sprintf("seed %d, MQTT %d, %d nodes", seed, version, nodes), func(t *testing.T) {
			lines := []string{
				fmt.Sprint(".mqtt_version=", version), ".answer_timeout=2", ".keepalive_interval=5", "losses.topic_levels=3",
				".topic.1=q1/* out 1", ".topic.2=q2/* out 2", ".topic.3=in/* in 2",
			}
			runSite(t, simulation.Options{Seed: uint64(seed), Nodes: nodes, Loss: 1}, lines, func(s *site) {
				w := &workload{
					site: s, rng: rand.New(rand.NewPCG(uint64(seed), 0)),
					lost: map[string]bool{}, expired: map[string]bool{}, inDoubt: map[string]bool{},
					inherited: map[*simulation.Node]uint64{},
				}
				w.run()
			})
		})
	}
}

// workload is one random run. Each message has a topic of its own: QoS or direction, kind, number.
type workload struct {
	*site
	rng   *rand.Rand
	sent  []*simulation.Sending
	count int
	// lost has the topics in `losses` of any process, and expired those that are there for no other reason than their expiry.
	lost, expired map[string]bool
	// mayRepeat: the state of QoS 2 was lost on one side, so a message may arrive twice.
	mayRepeat bool
	// inDoubt has the topics that were unfinished when a node crashed or the remote session was lost, or whose
	// repetition was refused. Such a message may expire although it has arrived once (docs/guides/bridges.md).
	inDoubt map[string]bool
	// inherited counts the losses that a node has kept from its earlier processes. `bridge show` starts at zero.
	inherited map[*simulation.Node]uint64
}

// Kinds of messages. The remote broker never accepts the last three.
const (
	plain, expiring          = "plain", "expiring"
	large, denied, discarded = "large", "denied", "discarded"
)

// judgeKind is the remote broker without faults.
func judgeKind(p packet.Packet) packet.Reason {
	if p, ok := p.(*packet.Publish); ok {
		return map[string]packet.Reason{large: hangUp, denied: packet.NotAuthorized, discarded: ignore}[strings.Split(p.Topic, "/")[1]]
	}
	return accept
}

func (w *workload) run() {
	w.subscribe("in/#", 2)
	w.remote.setJudge(judgeKind)
	w.remote.start()
	w.awaitRunner()
	for range 10 {
		end := w.beginFault()
		w.publishFor(time.Duration(1+w.rng.IntN(8)) * time.Second)
		end()
		w.remote.with(func() { w.remote.judge, w.remote.breaksAt = judgeKind, nil })
		w.publishFor(time.Duration(w.rng.IntN(4)) * time.Second)
	}
	w.remote.stop()
	w.AwaitSettled()
	time.Sleep(20 * time.Second)
	w.checkOutgoing()

	w.remote.start()
	for i := 0; w.hasWork(); i++ { // a bad message is set aside when another one crosses
		if i == 300 {
			w.fail("messages still wait: %v", w.findWaiting())
		}
		w.publishOne(plain)
		time.Sleep(2 * time.Second)
	}
	time.Sleep(30 * time.Second)
	w.checkOutgoing()
	w.checkIncoming()
}

// hasWork reports whether a message waits that the remote broker would accept, or that the bridge has not set aside.
func (w *workload) hasWork() bool {
	isGood := func(name string) bool { return strings.Contains(name, plain) }
	isBusy := func(n *simulation.Node) bool { return n.Parts().Bridges().List()[0].Waiting > 0 }
	return slices.ContainsFunc(slices.Collect(maps.Keys(w.findWaiting())), isGood) || slices.ContainsFunc(w.Nodes, isBusy)
}

// beginFault starts a fault and returns the function that ends it.
func (w *workload) beginFault() (end func()) {
	r, rng := w.remote, rand.New(rand.NewPCG(w.rng.Uint64(), 0)) // rng is for the remote broker
	judgeFirst := func(fn func(*packet.Publish) packet.Reason) {
		r.judgePublishes(func(p *packet.Publish) packet.Reason {
			if verdict := fn(p); verdict != accept {
				return verdict
			}
			return judgeKind(p)
		})
	}
	fault := []string{"down", "refuses", "throttles", "is silent", "closes", "closes", "forgets", "kill", "kill"}[w.rng.IntN(9)]
	w.History.Add("test", "fault: %s", fault)
	switch fault {
	case "down":
		r.stop()
		return r.start
	case "refuses":
		verdict := []packet.Reason{packet.UnspecifiedError, packet.ImplementationSpecificError, packet.QuotaExceeded}[w.rng.IntN(3)]
		judgeFirst(func(*packet.Publish) packet.Reason { return verdict })
	case "throttles":
		judgeFirst(throttle(3+w.rng.IntN(5), []packet.Reason{ignore, packet.QuotaExceeded}[w.rng.IntN(2)]))
	case "is silent":
		r.setJudge(func(packet.Packet) packet.Reason { return ignore })
	case "closes", "forgets":
		breaks := func(packet.Packet) bool {
			isBroken := rng.IntN(15) == 0
			if isBroken && fault == "forgets" && rng.IntN(2) == 0 {
				w.History.Add("remote", "loses its session")
				r.session = nil
			}
			return isBroken
		}
		r.with(func() { r.breaksAt = breaks })
		r.setJudge(func(p packet.Packet) packet.Reason {
			if breaks(p) {
				return hangUp
			}
			return judgeKind(p)
		})
		if fault == "forgets" {
			w.mayRepeat = true
			return w.beginDoubt()
		}
	case "kill":
		endDoubt, restart := w.beginDoubt(), w.killOwner()
		return func() { restart(); endDoubt() }
	}
	return func() {}
}

// beginDoubt puts the unfinished messages in doubt, and those that are published until end is called.
func (w *workload) beginDoubt() (end func()) {
	maps.Copy(w.inDoubt, w.findWaiting())
	first := max(len(w.sent)-maxBurst, 0) // the last burst may not be in the queue yet
	return func() {
		for _, m := range w.sent[first:] {
			w.inDoubt[m.Topic] = true
		}
	}
}

// killOwner kills the node that has the bridge's session, in the middle of a burst. Its replacement gets time to take over.
func (w *workload) killOwner() (restart func()) {
	w.AwaitSettled()
	owner := w.node
	for _, n := range w.Nodes {
		if s, _ := n.Parts().Meta.Session(bridgeSession); s.Owner == n.Parts().Node {
			owner = n
		}
	}
	w.publishBurst()
	time.Sleep(time.Duration(w.rng.IntN(8000)) * time.Microsecond)
	synctest.Wait()
	w.collectLosses(owner)
	owner.Kill()
	if len(w.Nodes) > 1 {
		w.mayRepeat = true // the replacement does not know which incoming messages were routed
		w.publishFor(time.Duration(w.rng.IntN(15)) * time.Second)
	}
	return func() {
		w.start(owner)
		synctest.Wait()
		if inLedger, shown := w.readLosses(owner); inLedger >= shown {
			w.inherited[owner] = inLedger - shown
		}
		if owner == w.node {
			w.Await("connecting again", func() error { _, err := w.client.Connect(owner); return err })
		}
	}
}

func (w *workload) publishFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Duration(w.rng.IntN(1500)) * time.Millisecond) {
		w.publishBurst()
	}
}

const maxBurst = 6

func (w *workload) publishBurst() {
	for range 1 + w.rng.IntN(maxBurst) {
		switch n := w.rng.IntN(100); {
		case n < 3:
			w.publishOne([]string{large, denied, discarded}[n])
		case n < 13:
			w.publishOne(expiring)
		default:
			w.publishOne(plain)
		}
		w.count++
		w.remote.publish(fmt.Sprint("in/", 1+w.count/2%2, "/", w.count), "x", byte(1+w.count/2%2), false)
	}
}

func (w *workload) publishOne(kind string) {
	if w.client.Connected() == nil {
		return
	}
	qos, payload := byte(1+w.rng.IntN(2)), "x"
	if kind == large {
		payload = strings.Repeat("x", 6000)
	}
	if w.client.Lifetime = 0; kind == expiring {
		w.client.Lifetime = 3
	}
	w.count++
	w.sent = append(w.sent, w.client.Publish(fmt.Sprintf("q%d/%s/%d", qos, kind, w.count), payload, qos, false))
}

// collectLosses adds the losses of a node, and checks that `bridge show` reports as many as `losses`.
func (w *workload) collectLosses(n *simulation.Node) {
	if inLedger, shown := w.readLosses(n); inLedger != shown+w.inherited[n] {
		w.T.Errorf("%s: bridge show reports %d losses, and losses show reports %d, of which %d are from before the start", n.Name, shown, inLedger, w.inherited[n])
	}
}

// readLosses adds the losses of a node, and returns their number in `losses` and in `bridge show`.
func (w *workload) readLosses(n *simulation.Node) (inLedger, shown uint64) {
	ofBridge := n.Parts().Bridges().List()[0].Lost
	for _, row := range n.Parts().Losses.Topics(loss.MaxSince).Rows {
		row.Counts[loss.PublishFailed] = 0 // these were not acknowledged, and have not reached the bridge
		if !strings.HasPrefix(row.Name, "q") || row.Sum() == 0 {
			continue
		}
		w.lost[row.Name] = true
		inLedger += row.Sum()
		if row.Sum() == row.Counts[loss.Expired] {
			w.expired[row.Name] = true
		}
	}
	for _, count := range ofBridge {
		shown += count
	}
	return inLedger, shown
}

func (w *workload) findWaiting() map[string]bool {
	waiting := map[string]bool{}
	for _, n := range w.Nodes {
		_ = n.Parts().Queues.Messages(bridgeSession, 0, msgstore.Inspection{}, func(m queue.WaitingMessage) bool { // one node has it
			waiting[m.Message.Topic] = true
			return true
		})
	}
	return waiting
}

func (w *workload) checkOutgoing() {
	synctest.Wait()
	for _, n := range w.Nodes {
		w.collectLosses(n)
	}
	delivered, waiting := map[string]int{}, w.findWaiting()
	w.remote.with(func() {
		maps.Copy(w.inDoubt, w.remote.refusedAgain)
		for _, a := range w.remote.got {
			delivered[a.Topic]++
		}
	})
	var nDelivered, nWaiting, nLost int
	for _, m := range w.sent {
		switch name := m.Topic; {
		case !m.Kept:
		case w.lost[name] && !w.expired[name]:
			w.failAbout(name, "was dropped, although it has not expired")
		case w.lost[name] && delivered[name] > 0 && !(w.inDoubt[name] && w.expired[name]):
			w.failAbout(name, "was delivered and counted as lost")
		case delivered[name] > 1 && m.QoS == 2 && !w.mayRepeat:
			w.failAbout(name, "was delivered twice")
		case delivered[name] > 0:
			nDelivered++
		case w.lost[name]:
			nLost++
		case waiting[name]:
			nWaiting++
		default:
			w.failAbout(name, "was acknowledged, and is neither delivered nor waiting nor counted")
		}
	}
	w.T.Logf("%d acknowledged = %d delivered + %d waiting + %d lost", nDelivered+nWaiting+nLost, nDelivered, nWaiting, nLost)
}

func (w *workload) checkIncoming() {
	received := map[string]int{}
	for _, r := range w.client.Got() {
		if received[r.Topic]++; received[r.Topic] > 1 && r.QoS == 2 && !(w.mayRepeat && len(w.Nodes) > 1) {
			w.failAbout(r.Topic, "was received twice")
		}
	}
	w.remote.stop()
	for name := range w.remote.taken {
		if received[name] == 0 {
			w.failAbout(name, "was acknowledged to the remote broker and not received")
		}
	}
	if s := w.remote.session; len(s.queue)+len(s.unreleased) > 0 || len(s.subs) != 1 {
		w.fail("at the remote broker %d messages wait, %d are not released, and %d subscriptions exist", len(s.queue), len(s.unreleased), len(s.subs))
	}
	w.T.Logf("%d incoming messages", len(w.remote.taken))
}

func (w *workload) failAbout(name, problem string) {
	w.T.Helper()
	w.T.Fatalf("%s %s\n%s", name, problem, w.History.About(200, name+" ", "fault:", "loses its", "kill"))
}

func (w *workload) fail(format string, args ...any) {
	w.T.Helper()
	w.T.Fatalf("%s\n%s", fmt.Sprintf(format, args...), w.History.About(60, "remote", "bridge", "fault:"))
}
