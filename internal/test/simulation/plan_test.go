package simulation_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// A stepKind is a kind of fault or of operator action. The flag -without takes these names.
type stepKind string

// The faults. Several may be in effect at the same time.
const (
	faultKill       stepKind = "kill"
	faultPowerOff   stepKind = "power-off"
	faultStop       stepKind = "stop"
	faultRestart    stepKind = record.PlannedStop // a stop that waits until it is safe
	faultBlackout   stepKind = "blackout"         // all nodes lose their power
	faultIsolate    stepKind = "isolate"          // all links of a node, in one direction or both
	faultCutLink    stepKind = "cut-link"         // one link, in one direction or both
	faultSplit      stepKind = "split"            // the links between two groups of nodes
	faultPause      stepKind = "pause"            // a node exchanges no data with nodes or clients
	faultTear       stepKind = "tear"             // connections break in mid-frame
	faultSlow       stepKind = "slow"             // long delays or 5 % packet loss
	faultProxyStop  stepKind = "proxy-stop"       // the proxies between a node and the others end
	faultReset      stepKind = "reset"            // a firewall resets and rejects the connections between a node and the others
	faultDiskFull   stepKind = "disk-full"        // no write succeeds
	faultBadDisk    stepKind = "bad-disk"         // some reads and writes of the message store fail
	faultClockStep  stepKind = "clock-step"
	faultClockReset stepKind = "clock-reset" // a node loses its power, and returns with another time
)

// The operator's actions. They run one after the other, while the faults continue.
const (
	actionJoin         stepKind = "join"
	actionLeave        stepKind = record.Leave
	actionRemoveDead   stepKind = "remove-dead" // the node returns later with its disk
	actionReplaceDead  stepKind = "replace-dead"
	actionRecover      stepKind = "recover" // forced recovery; the nodes return later with their disks
	actionRecoverEmpty stepKind = "recover-empty"
	actionWipeOne      stepKind = "wipe-one"
	actionWipeAll      stepKind = "wipe-all"
	actionNewAddress   stepKind = "new-address"
	actionNewAddresses stepKind = "new-addresses"
)

// A kind that is listed several times is drawn more often.
var (
	faultKinds = []stepKind{
		faultKill, faultKill, faultKill, faultPowerOff, faultPowerOff, faultStop, faultStop, faultBlackout, faultIsolate, faultIsolate,
		faultCutLink, faultCutLink, faultCutLink, faultSplit, faultPause, faultPause, faultTear, faultSlow, faultDiskFull,
		faultBadDisk, faultBadDisk, faultBadDisk, faultClockStep,
	}
	actionKinds = []stepKind{
		actionJoin, actionLeave, actionLeave, actionRemoveDead, actionRemoveDead, actionReplaceDead, actionRecover, actionRecoverEmpty,
		actionWipeOne, actionWipeOne, actionWipeAll, actionWipeAll, actionWipeAll, actionNewAddress, actionNewAddresses,
	}
	netsplitSettings = []string{
		"allow_register_during_netsplit", "allow_publish_during_netsplit", "allow_subscribe_during_netsplit", "allow_unsubscribe_during_netsplit",
	}
)

// boundary has unusual values of a setting. One of them is chosen in one of `oneIn` seeds.
type boundary struct {
	key    string
	oneIn  int
	values []string
}

// boundaries are those of timeouts and limits.
var boundaries = []boundary{
	{"remote_enqueue_timeout", 4, []string{"0", "0", "1", "100", "infinity"}},
	{"link_ack_timeout", 8, []string{"0", "100", "1h"}},
	{"netsplit_grace", 8, []string{"0", "10", "1h"}},
	{"metadata.leader_timeout", 16, []string{"200ms", "10s"}},
	{"outgoing_cluster_handshake_ack_timeout", 16, []string{"0", "500", "1h"}},
	{"shutdown_timeout", 12, []string{"0"}},
	{"retry_interval", 8, []string{"20", "1"}},
	{"max_offline_messages", 10, []string{"0", "1", "5", "-1"}},
	{"max_online_messages", 16, []string{"1", "5", "-1"}},
	{"max_online_bytes", 16, []string{"0", "1"}},
	{"max_inflight_messages", 8, []string{"0", "1", "65535"}},
	{"receive_max_client", 12, []string{"1"}},
	{"max_incoming_inflight", 16, []string{"1", "65535"}},
	{"max_remembered_messages", 4, []string{"1", "1", "65535"}},
	{"cluster_spool_max_bytes", 12, []string{"1", "2KB"}},
	{"cluster_spool_full", 2, []string{"drop"}},
	{"outgoing_clustering_buffer_size", 16, []string{"1KB"}},
	{"message_store.max_pending_bytes", 16, []string{"1"}},
	{"metadata.snapshot_min_bytes", 8, []string{"1KB", "1GB"}},
	{"metadata.max_overlay_commands", 20, []string{"1", "10"}},
	{"shared_subscription_policy", 3, []string{"random", "by_topic", "prefer_online_before_local"}},
}

// copyBoundaries are those of the second copy.
var copyBoundaries = []boundary{
	{"message_store.copies", 5, []string{"1"}},
	{"message_store.without_copy", 16, []string{"refuse"}},
	{"message_store.copy_timeout", 12, []string{"100ms", "5s"}},
	{"message_store.new_copy_after", 4, []string{"0", "3s"}},
	{"message_store.reassign_after", 4, []string{"0", "3s"}},
	{"message_store.max_copy_log", 8, []string{"0", "4KB"}},
	{"message_store.copy_rate", 12, []string{"0", "20KB"}},
}

// busyTime is the time in which faults and actions begin.
const busyTime = 20 * time.Second

// theLeader as the node of a step stands for the node that leads when the step begins.
const theLeader = -1

// step is one fault or action.
type step struct {
	kind      stepKind
	at, lasts time.Duration
	node      int    // index of the node that it affects, or theLeader
	seed      uint64 // for its other choices
	// hitsWitness replaces node if the plan has a witness.
	hitsWitness bool
}

// plan is everything that a seed decides in advance.
type plan struct {
	seed            uint64
	nodes           int
	settings        map[string]string
	delay           time.Duration // the longest that a segment ordinarily takes
	syncTime        time.Duration // as in simulation.Options
	faults, actions []step
	// hardware replaces syncTime unless it is nil. jobs may be nil too.
	hardware *hardware
	jobs     *jobPlan
	// badStarts: some starts of brokers meet a disk with I/O errors.
	badStarts bool
	// hasFirewalls: some cuts block connections by the host that opens them, and some of those reject packets or reset connections.
	hasFirewalls bool
	// hasProxies: the nodes reach each other through proxies.
	hasProxies bool
	// hasTwoOperators: the actions overlap, and take their turns only in the brokers.
	hasTwoOperators bool
	// failedStarts: some starts of brokers crash or fail, up to three times in a row.
	failedStarts bool
	// basic plans have no wills, and the publisher that changes nodes sends no QoS 2.
	basic bool
	// isPair plans have two nodes with pairSettings, and a shared group of QoS 2.
	isPair bool
	// hasWitness plans have a witness in addition to nodes.
	hasWitness bool
	// isExact plans have only durable subscribers. With a witness, nothing excuses a lost or repeated message in them.
	isExact bool
	// isStrict plans start from an installation. They have one event at a time, and clients that reconnect only because of an event.
	isStrict bool
	// hasLaggards adds clean subscribers of all topics that cannot keep up.
	hasLaggards bool
	// hasSmallDisks: the nodes have no room for large backlogs, which therefore refuse their publishers.
	hasSmallDisks bool
	// changesAccounts: an operator adds users and rules while the load runs.
	changesAccounts bool
	// slowVoter is nil unless one voter takes long for each commit.
	slowVoter *slowVoter
	// isSequential plans begin a fault only when the cluster has recovered from the previous one.
	isSequential bool
	// afterLoad is the time for which the clients continue after the last step, in addition to the usual second.
	afterLoad time.Duration
	// lifetime is the expiry of messages and durable sessions in seconds, or 0 for none. clockErrors is as in simulation.Options.
	lifetime    uint32
	clockErrors []time.Duration
}

// hardware describes the disks of the nodes, and the distance between them.
type hardware struct{ syncTime, roundTrip time.Duration }

func (p *plan) findHardware() hardware { return *cmp.Or(p.hardware, &hardware{syncTime: p.syncTime}) }

// isHasty reports whether a timeout is so short that a late packet causes a failover.
func (p *plan) isHasty() bool {
	return p.isSet("link_ack_timeout", "100") || p.isSet("metadata.leader_timeout", "200ms") || p.isSet("netsplit_grace", "0", "10") ||
		p.isSet("message_store.copy_timeout", "100ms") || p.isSet("outgoing_cluster_handshake_ack_timeout", "500")
}

// withWholeProduct adds hardware and a work queue to the plans of a function. It leaves their other choices as they are.
func withWholeProduct(draw func(seed uint64) plan) func(uint64) plan {
	return func(seed uint64) plan {
		p, rng := draw(seed), rand.New(rand.NewPCG(seed, 93))
		upTo := func(most time.Duration) time.Duration {
			return pick(rng, 0, most, between(rng, 0, most), between(rng, 0, most/4))
		}
		if !p.isHasty() { // such nodes could not work over slow links and disks
			p.hardware = &hardware{upTo(30 * time.Millisecond), upTo(80 * time.Millisecond)}
		}
		if p.count(actionWipeOne, actionWipeAll) == 0 { // a wipe can delete the declaration
			p.jobs = drawJobPlan(rng)
		}
		p.keepTimeRunning()
		return p
	}
}

// pick returns a random element.
func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

// between returns a random duration in whole milliseconds.
func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return (least + time.Duration(rng.Int64N(int64(most-least)))).Truncate(time.Millisecond)
}

// pairSettings are those of the most important deployment: two nodes that both serve during a netsplit.
var pairSettings = map[string]string{
	"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on",
	"allow_subscribe_during_netsplit": "on", "allow_unsubscribe_during_netsplit": "on",
	"retry_interval": "10", "max_inflight_messages": "1000", "max_online_messages": "-1", "max_offline_messages": "-1",
	"shared_subscription_policy": "random",
}

// usualShutdownTimeout leaves a planned stop enough time.
const usualShutdownTimeout = "30s"

// drawCluster returns a plan for three nodes with the default settings, or for the pair. It has no faults yet.
func drawCluster(rng *rand.Rand, seed uint64, isPair bool) plan {
	p := plan{
		seed: seed, nodes: 3, isPair: isPair, settings: map[string]string{"shutdown_timeout": usualShutdownTimeout},
		delay: pick(rng, time.Millisecond, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond), hasFirewalls: true,
	}
	// A generator of its own leaves the other choices of the seed as they are.
	p.syncTime = pick(rand.New(rand.NewPCG(seed, 94)), 200*time.Microsecond, time.Millisecond, time.Millisecond, 5*time.Millisecond)
	if isPair {
		p.nodes = 2
		maps.Copy(p.settings, pairSettings)
		p.drawSettings(rand.New(rand.NewPCG(seed, 80)), []boundary{{"message_store.reassign_on_reconnect", 3, []string{"off"}}})
	}
	return p
}

// newPlan draws the plan of a seed. Even seeds use the pair. Each seed uses only a few kinds of faults, because a
// defect that needs two particular kinds shows more often that way than when every seed mixes all of them.
func newPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 99))
	if rng.IntN(8) == 0 {
		return newRestartPlan(seed)
	}
	p := drawCluster(rng, seed, seed%2 == 0)
	if !p.isPair {
		p.drawUnusualCluster(rng)
	}
	var kinds []stepKind
	for range 1 + rng.IntN(3) {
		kinds = append(kinds, pick(rng, faultKinds...))
	}
	p.faults = drawSteps(rng, rng.IntN(7), p.nodes, kinds)
	p.actions = drawSteps(rng, pick(rng, 0, 0, 0, 1, 1, 2), p.nodes, actionKinds)
	p.badStarts = p.count(faultBadDisk) > 0 || len(p.actions) > 0 && rng.IntN(2) == 0
	p.failedStarts = drawFailedStarts(seed)
	// Messages after the recovery show whether the order holds again. They can also move a queue that is stuck, so half of the seeds have none.
	p.afterLoad = pick(rand.New(rand.NewPCG(seed, 79)), 0, 10*time.Second)
	return p
}

func (p *plan) drawUnusualCluster(rng *rand.Rand) {
	p.nodes = pick(rng, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 5, 5, 5, 7)
	combination := pick(rng, 0, 15, rng.IntN(16), rng.IntN(16)) // all off and all on are the usual ones
	for i, key := range netsplitSettings {
		if combination>>i&1 == 1 {
			p.settings[key] = "on"
		}
	}
	p.drawSettings(rng, boundaries)
	p.drawSettings(rng, copyBoundaries)
	p.keepTimeRunning()
}

// keepTimeRunning lets no batch take time if the next one would wait for it under a mutex, because virtual time stands still meanwhile.
func (p *plan) keepTimeRunning() {
	if p.isSet("message_store.max_pending_bytes", "1") {
		p.settings["message_store.copies"] = "1"
		p.syncTime, p.hardware = 0, nil
	}
}

// newBasicPlan draws a plan for three nodes with the default settings, and one short fault at a time.
func newBasicPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 98))
	p := drawCluster(rng, seed, false)
	p.basic, p.delay = true, time.Millisecond
	p.drawSequence(rng, 3, 5*time.Second, faultKill, faultPowerOff, faultRestart, faultBlackout, faultIsolate, faultTear, faultSlow)
	return p
}

// newPairPlan draws a plan for the pair with one fault at a time.
func newPairPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 97))
	p := drawCluster(rng, seed, true)
	p.drawSequence(rng, 2, 14*time.Second, faultKill, faultKill, faultPowerOff, faultRestart, faultRestart, faultBlackout, faultIsolate, faultPause, faultTear)
	return p
}

// newOverlapPlan draws a plan with two short faults that overlap at its beginning, so that most of its messages come after the recovery.
// Even seeds use the pair.
func newOverlapPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 78))
	p := drawCluster(rng, seed, seed%2 == 0)
	// Two faults that end a node could choose the same one, and the second would then not happen.
	p.faults = slices.Concat(drawSteps(rng, 1, p.nodes, []stepKind{faultKill, faultPowerOff, faultIsolate}),
		drawSteps(rng, 1, p.nodes, []stepKind{faultIsolate, faultCutLink, faultPause}))
	for i := range p.faults {
		p.faults[i].at, p.faults[i].lasts = time.Duration(i+1)*time.Second, between(rng, 2*time.Second, 5*time.Second)
	}
	return p
}

// newRestartPlan draws a plan with only planned stops. Even seeds use the pair, and odd ones three nodes.
func newRestartPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 96))
	p := drawCluster(rng, seed, seed%2 == 0)
	if rng.IntN(2) == 0 {
		maps.Copy(p.settings, pairSettings)
	}
	p.drawSequence(rng, 4, 14*time.Second, faultRestart)
	return p
}

// newClockPlan draws a plan in which everything has an expiry that is longer than the run, and shorter than most errors of the clocks.
// Even seeds use the pair. No clock is set while all nodes are down, because no broker could notice that.
func newClockPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 95))
	p := drawCluster(rng, seed, seed%2 == 0)
	p.lifetime = 3600
	for _, key := range []string{"persistent_client_expiration", "default_message_expiry", "default_retained_expiry"} { // for MQTT 3
		p.settings[key] = "1h"
	}
	for range p.nodes {
		p.clockErrors = append(p.clockErrors, pick(rng, 0, drawClockStep(rng)))
	}
	p.drawSequence(rng, 5, 5*time.Second, faultClockStep, faultClockStep, faultClockStep, faultClockReset, faultClockReset, faultBlackout, faultIsolate)
	return p
}

func drawClockStep(rng *rand.Rand) time.Duration {
	return pick(rng, time.Second, time.Minute, 2*time.Hour, 24*time.Hour, 24*time.Hour) * time.Duration(pick(rng, 1, -1))
}

// drawSequence draws faults that follow each other, and are shorter than longest.
func (p *plan) drawSequence(rng *rand.Rand, count int, longest time.Duration, kinds ...stepKind) {
	p.isSequential, p.faults = true, drawSteps(rng, count, p.nodes, kinds)
	for i := range p.faults {
		p.faults[i].at /= 2
		p.faults[i].lasts %= longest
	}
}

func (p *plan) drawSettings(rng *rand.Rand, list []boundary) {
	for _, b := range list {
		if value := pick(rng, b.values...); rng.IntN(b.oneIn) == 0 {
			p.settings[b.key] = value
		}
	}
}

// drawSteps returns steps in the order of their beginnings.
func drawSteps(rng *rand.Rand, count, nodes int, kinds []stepKind) []step {
	steps := make([]step, count)
	for i := range steps {
		s := step{kind: pick(rng, kinds...), at: between(rng, time.Second, busyTime), node: rng.IntN(nodes), seed: rng.Uint64()}
		switch n := rng.IntN(20); {
		case n < 4:
			s.lasts = between(rng, 0, time.Second)
		case n < 12:
			s.lasts = between(rng, time.Second, 9*time.Second)
		case n < 17:
			s.lasts = between(rng, 9*time.Second, 22*time.Second)
		default: // longer than a session remembers messages for deduplication
			s.lasts = between(rng, 32*time.Second, 45*time.Second)
		}
		if rng.IntN(3) == 0 {
			s.node = theLeader
		}
		steps[i] = s
	}
	slices.SortFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	return steps
}

// count returns the number of steps of the given kinds.
func (p *plan) count(kinds ...stepKind) (n int) {
	for _, s := range slices.Concat(p.faults, p.actions) {
		if slices.Contains(kinds, s.kind) {
			n++
		}
	}
	return n
}

// isSet reports whether a setting has one of the values.
func (p *plan) isSet(key string, values ...string) bool {
	return slices.Contains(values, p.settings[key])
}

// summary describes the plan in one line.
func (p *plan) summary() string {
	var kinds []string
	for _, s := range slices.Concat(p.faults, p.actions) {
		if !slices.Contains(kinds, string(s.kind)) {
			kinds = append(kinds, string(s.kind))
		}
	}
	bits := ""
	for _, key := range netsplitSettings {
		bits += map[bool]string{false: "0", true: "1"}[p.isSet(key, "on")]
	}
	return fmt.Sprintf("%s, netsplit %s, %s", p.describeNodes(), bits, cmp.Or(strings.Join(kinds, " "), "no faults"))
}
