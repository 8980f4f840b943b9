package simulation_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// disturb runs the faults and actions of the plan, and returns when all have ended.
func (w *workload) disturb() {
	var wg sync.WaitGroup
	begin := time.Now()
	for _, s := range w.plan.faults {
		if w.plan.isSequential {
			wg.Wait()
			w.repeat("recovering from the last fault", w.checkSafeToStop)
		}
		wg.Go(func() {
			time.Sleep(time.Until(begin.Add(s.at)))
			w.injectFault(s, rand.New(rand.NewPCG(s.seed, 0)))
		})
	}
	for _, s := range w.plan.actions {
		if w.plan.isSequential {
			wg.Wait()
			w.repeat("recovering from the last fault", w.checkSafeToStop)
		}
		time.Sleep(time.Until(begin.Add(s.at)))
		if !w.hasFailed() {
			w.runAction(s, rand.New(rand.NewPCG(s.seed, 0)))
		}
	}
	wg.Wait()
	time.Sleep(max(time.Until(begin.Add(busyTime)), time.Second+w.plan.afterLoad))
	w.markEnded()
}

// target returns the node of a step.
func (w *workload) target(s step, rng *rand.Rand) *simulation.Node {
	fallback := w.anyNode(rng)
	if s.hitsWitness && w.plan.hasWitness {
		return w.c.Nodes[w.plan.nodes]
	}
	if s.node != theLeader {
		return w.c.Nodes[s.node]
	}
	if leader := w.c.Leader(); leader != nil && !leader.IsWitness {
		return leader
	}
	return fallback
}

// others returns the nodes in use except the given ones.
func (w *workload) others(but ...*simulation.Node) []*simulation.Node {
	return slices.DeleteFunc(slices.Clone(w.nodes()), func(n *simulation.Node) bool { return slices.Contains(but, n) })
}

// injectFault returns when the fault has ended.
func (w *workload) injectFault(s step, rng *rand.Rand) {
	n := w.target(s, rng)
	one, rest := []*simulation.Node{n}, w.others(n)
	rng.Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
	way := pick(rng, bothWays, bothWays, outwards, inwards)
	w.stir()
	time.Sleep(between(rng, 0, 3*time.Millisecond+w.plan.delay))
	switch s.kind {
	case faultKill:
		w.takeDown(s, (*simulation.Node).Kill, one)
	case faultPowerOff:
		w.takeDown(s, func(n *simulation.Node) { w.powerOffSilently(n, s.lasts) }, one)
	case faultStop:
		w.takeDown(s, func(n *simulation.Node) { w.stopAtOnce(s.kind, n) }, one)
	case faultRestart:
		w.restartInTurn(s, n)
	case faultBlackout:
		s.lasts = min(s.lasts, 3*time.Second)
		w.takeDown(s, (*simulation.Node).PowerOff, w.nodes())
	case faultIsolate:
		w.cutLinks(s, way, one, hostNames(rest))
	case faultCutLink:
		if i := slices.Index(rest, w.c.Leader()); rng.IntN(3) > 0 && i >= 0 { // the links of the leader matter most
			rest = rest[i:]
		} else if n == w.c.Leader() {
			one, rest = rest[:1], one
		}
		w.cutLinks(s, pick(rng, way, inwards), one, hostNames(rest[:1]))
	case faultSplit:
		half := (len(rest) - 1) / 2
		w.cutLinks(s, bothWays, append(one, rest[:half]...), hostNames(rest[half:]))
	case faultPause:
		w.cutLinks(s, bothWays, one, append(hostNames(rest), "client"))
	case faultProxyStop, faultReset:
		w.refuseLinks(s, n, hostNames(rest))
	case faultTear:
		peers := pick(rng, hostNames(rest), []string{"client"})
		defer w.timeline.beginCut(s.kind, fmt.Sprint(peers), one, peers)()
		for _, peer := range peers {
			w.c.Net.Tear(n.Name, peer)
		}
	case faultSlow:
		w.slowDown(s, rng)
	case faultDiskFull:
		defer w.timeline.begin(s.kind, "", n)()
		n.FillDisk()
		time.Sleep(s.lasts)
		n.EmptyDisk()
	case faultBadDisk:
		defer w.breakDisk(n, rng)()
		time.Sleep(s.lasts)
	case faultClockStep:
		by := drawClockStep(rng)
		defer w.timeline.begin(s.kind, by.String(), n)()
		n.StepClock(by)
		time.Sleep(2 * time.Second) // the broker notices the step
	case faultClockReset:
		w.takeDown(s, func(n *simulation.Node) {
			n.PowerOff()
			n.StepClock(drawClockStep(rng))
		}, one)
	default:
		panic("unknown fault " + s.kind)
	}
}

// takeDown ends the brokers of those nodes that no other step is using, and starts them again later.
func (w *workload) takeDown(s step, end func(*simulation.Node), nodes []*simulation.Node) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		if !w.tryReserve(n) {
			continue
		}
		wg.Go(func() {
			defer w.release(n)
			defer w.timeline.begin(s.kind, "", n)()
			end(n)
			time.Sleep(s.lasts)
			w.failStarts(s, n)
			w.restart(n)
		})
	}
	wg.Wait()
}

// powerOffSilently also keeps the host from refusing connections, by which other nodes would know that it has ended.
func (w *workload) powerOffSilently(n *simulation.Node, lasts time.Duration) {
	n.PowerOff()
	for _, other := range w.others(n) {
		w.c.Net.Partition(n.Name, other.Name)
		time.AfterFunc(lasts, func() { w.c.Net.Restore(n.Name, other.Name) })
	}
}

// restart starts a broker as a service manager does: again and again until it runs. Only a faulty disk
// excuses a start that fails.
func (w *workload) restart(n *simulation.Node) {
	w.repeat("starting "+n.Name, func() error {
		began := time.Now()
		err := w.startOnce(n)
		if err != nil && !w.hadDiskFault(n, began) {
			w.fail(record.KindStart, "%s does not start: %v", n.Name, err)
		}
		return err
	})
}

// startOnce starts a broker. In some plans it may meet a bad disk, because a broker reads more
// from its disk at its start than at any other time.
func (w *workload) startOnce(n *simulation.Node) error {
	rng := rand.New(rand.NewPCG(uint64(w.c.Number(1<<30)), 0))
	if w.plan.badStarts && !w.hasEnded() && rng.IntN(2) == 0 {
		repair := w.breakDisk(n, rng)
		w.wg.Go(func() {
			time.Sleep(2 * time.Second)
			repair()
		})
	}
	if w.c.Number(4) > 0 {
		n.SpareOpening()
	}
	return n.Start()
}

func (w *workload) hadDiskFault(n *simulation.Node, since time.Time) bool {
	const timeToEnd = 8 * time.Second // a broker that ends because of its disk still shuts down in order
	return slices.ContainsFunc(w.timeline.listSince(w.c.History.Offset(since)-timeToEnd), func(f record.Fault) bool {
		return f.Has(record.BadDisk) && slices.Contains(f.Nodes, n.Name)
	})
}

// supervise restarts brokers that end by themselves, until the faults have ended.
func (w *workload) supervise() {
	var restarts sync.WaitGroup // one start may wait for another node
	defer restarts.Wait()
	for left := 15; left > 0; time.Sleep(time.Second) { // after a long cut, Raft takes up to 10 s to tell a node of its fence
		if w.hasEnded() {
			left--
		}
		for _, n := range w.nodes() {
			if ended, err := n.Ended(); ended && w.tryReserve(n) {
				if !w.hadDiskFault(n, time.Now()) && !errors.Is(err, broker.ErrCopyUsed) {
					w.fail(record.KindStart, "%s has ended by itself: %v", n.Name, err)
				}
				end := w.timeline.begin(faultKill, fmt.Sprint("ended by itself: ", err), n)
				restarts.Go(func() {
					w.restart(n)
					end()
					w.release(n)
				})
			}
		}
	}
}

// breakDisk lets the message store of a node see I/O errors, and returns the function that ends them.
func (w *workload) breakDisk(n *simulation.Node, rng *rand.Rand) (repair func()) {
	reads, writes := pick[int32](rng, 10, 50, 80), pick[int32](rng, 0, 0, 20)
	end := w.timeline.begin(faultBadDisk, fmt.Sprintf("%d %% of reads, %d %% of writes", reads, writes), n)
	n.FailStore(reads, writes)
	return func() {
		n.FailStore(0, 0)
		end()
	}
}

// cutDirection is the direction of a cut, as seen from the node that is cut off.
type cutDirection string

const (
	bothWays cutDirection = "from and to"
	outwards cutDirection = "to"
	inwards  cutDirection = "from"
)

func hostNames(nodes []*simulation.Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}

// cutLinks blocks the traffic between some nodes and other hosts for the time of a step.
func (w *workload) cutLinks(s step, way cutDirection, nodes []*simulation.Node, hosts []string) {
	detail, block := "no data", func(from, to string) (restore func()) {
		w.c.Net.Partition(from, to)
		return func() { w.c.Net.Restore(from, to) }
	}
	// A generator of its own leaves the other choices of the step as they are.
	choices := rand.New(rand.NewPCG(s.seed, 1))
	verdict := pick(choices, 0, 0, 0, simulation.Drop, simulation.Reject, simulation.Reject)
	isFirewall := verdict != 0 && w.plan.hasFirewalls && s.kind != faultPause
	if isFirewall {
		detail = fmt.Sprintf("a firewall %v connections", verdict)
		block = func(from, to string) func() { return w.c.Net.AddFirewall(from, to, verdict) }
	}
	if isFirewall && verdict == simulation.Reject && way == bothWays && choices.IntN(3) > 0 {
		detail = "a firewall resets and rejects connections"
		block = func(from, to string) func() {
			defer w.c.Net.Reset(from, to)
			return w.c.Net.AddFirewall(from, to, verdict)
		}
	}
	detail = fmt.Sprintf("%s %s %v", detail, way, hosts)
	defer w.timeline.beginCut(s.kind, detail, nodes, hosts)()
	w.timeline.amend(s.kind, nodes[0], func(f *record.Fault) {
		if !isFirewall || f.Detail != detail {
			return
		}
		f.Effects = []record.Effect{record.Cut}
		if way != bothWays {
			f.Effects = append(f.Effects, record.OneWay)
		}
	})
	var restores []func()
	for _, n := range nodes {
		for _, host := range hosts {
			if way != inwards {
				restores = append(restores, block(n.Name, host))
			}
			if way != outwards {
				restores = append(restores, block(host, n.Name))
			}
		}
	}
	time.Sleep(s.lasts)
	w.stir()
	for _, restore := range restores {
		restore()
	}
}

func (w *workload) slowDown(s step, rng *rand.Rand) {
	hosts := append(hostNames(w.c.Nodes), "client")
	if rng.IntN(2) == 0 {
		defer w.timeline.beginCut(s.kind, "5 % packet loss", w.c.Nodes, hosts)()
		w.c.Net.SetLoss(5)
	} else {
		defer w.timeline.beginCut(s.kind, "delay up to 300 ms", w.c.Nodes, hosts)()
		w.c.Net.SetDelay(300 * time.Millisecond)
	}
	time.Sleep(s.lasts)
	w.c.Net.SetLoss(usualLoss)
	w.c.Net.SetDelay(w.plan.delay)
}

// reserve waits until no other step starts or stops the nodes.
func (w *workload) reserve(nodes ...*simulation.Node) {
	for _, n := range nodes {
		w.reserved[n] <- struct{}{}
	}
}

func (w *workload) tryReserve(n *simulation.Node) bool {
	select {
	case w.reserved[n] <- struct{}{}:
		return true
	default:
		return false
	}
}

func (w *workload) release(nodes ...*simulation.Node) {
	for _, n := range nodes {
		<-w.reserved[n]
	}
}
