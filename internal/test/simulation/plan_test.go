package simulation_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// A stepKind is a kind of fault or of operator action. The flag -without takes these names.
type stepKind string

// The faults. Several may be in effect at the same time.
const (
	faultKill      stepKind = "kill"
	faultPowerOff  stepKind = "power-off"
	faultStop      stepKind = "stop"
	faultBlackout  stepKind = "blackout"  // all nodes lose their power
	faultIsolate   stepKind = "isolate"   // all links of a node, in one direction or both
	faultCutLink   stepKind = "cut-link"  // one link, in one direction or both
	faultSplit     stepKind = "split"     // the links between two groups of nodes
	faultPause     stepKind = "pause"     // a node exchanges no data with nodes or clients
	faultTear      stepKind = "tear"      // connections break in mid-frame
	faultSlow      stepKind = "slow"      // long delays or 5 % packet loss
	faultDiskFull  stepKind = "disk-full" // no write succeeds
	faultBadDisk   stepKind = "bad-disk"  // some reads and writes of the message store fail
	faultClockStep stepKind = "clock-step"
)

// The operator's actions. They run one after the other, while the faults continue.
const (
	actionJoin         stepKind = "join"
	actionLeave        stepKind = "leave"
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
	{"shutdown_timeout", 12, []string{"0", "30s"}},
	{"retry_interval", 8, []string{"0", "1"}},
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
}

// plan is everything that a seed decides in advance.
type plan struct {
	seed            uint64
	nodes           int
	settings        map[string]string
	delay           time.Duration // the longest that a segment ordinarily takes
	faults, actions []step
	// badStarts: some starts of brokers meet a disk with I/O errors.
	badStarts bool
	// basic plans have no wills, and the publisher that changes nodes sends no QoS 2.
	basic bool
}

// pick returns a random element.
func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

// between returns a random duration in whole milliseconds.
func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return (least + time.Duration(rng.Int64N(int64(most-least)))).Truncate(time.Millisecond)
}

// newPlan draws the plan of a seed. Each seed uses only a few kinds of faults, because a defect that
// needs two particular kinds shows more often that way than when every seed mixes all of them.
func newPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 99))
	p := plan{
		seed: seed, nodes: pick(rng, 2, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 5, 5, 5, 7), settings: map[string]string{},
		delay: pick(rng, time.Millisecond, time.Millisecond, 5*time.Millisecond, 20*time.Millisecond),
	}
	combination := pick(rng, 0, 15, rng.IntN(16), rng.IntN(16)) // all off and all on are the usual ones
	for i, key := range netsplitSettings {
		if combination>>i&1 == 1 {
			p.settings[key] = "on"
		}
	}
	p.drawSettings(rng, boundaries)
	var kinds []stepKind
	for range 1 + rng.IntN(3) {
		kinds = append(kinds, pick(rng, faultKinds...))
	}
	p.faults = drawSteps(rng, rng.IntN(7), p.nodes, kinds)
	p.actions = drawSteps(rng, pick(rng, 0, 0, 0, 1, 1, 2), p.nodes, actionKinds)
	p.badStarts = p.count(faultBadDisk) > 0 || len(p.actions) > 0 && rng.IntN(2) == 0
	p.drawSettings(rng, copyBoundaries)
	if p.isSet("message_store.max_pending_bytes", "1") { // virtual time stands still while a batch that waits for the network blocks a mutex
		p.settings["message_store.copies"] = "1"
	}
	return p
}

func (p *plan) drawSettings(rng *rand.Rand, list []boundary) {
	for _, b := range list {
		if value := pick(rng, b.values...); rng.IntN(b.oneIn) == 0 {
			p.settings[b.key] = value
		}
	}
}

// newBasicPlan draws a plan for three nodes with the default settings, and one short fault at a time.
func newBasicPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 98))
	p := plan{seed: seed, nodes: 3, delay: time.Millisecond, basic: true}
	p.faults = drawSteps(rng, 3, p.nodes, []stepKind{faultKill, faultPowerOff, faultStop, faultBlackout, faultIsolate, faultTear, faultSlow})
	for i := range p.faults {
		p.faults[i].at, p.faults[i].lasts = time.Duration(1+9*i)*time.Second, between(rng, 0, 5*time.Second)
	}
	return p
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

// drop removes the steps of the named kinds, and resets the named settings to their defaults.
func (p *plan) drop(names []string) {
	isNamed := func(s step) bool { return slices.Contains(names, string(s.kind)) }
	p.faults, p.actions = slices.DeleteFunc(p.faults, isNamed), slices.DeleteFunc(p.actions, isNamed)
	p.badStarts = p.badStarts && !slices.Contains(names, string(faultBadDisk))
	maps.DeleteFunc(p.settings, func(key, _ string) bool { return slices.Contains(names, key) })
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

// servesAlone reports whether a node without a majority accepts clients or their messages.
func (p *plan) servesAlone() bool {
	return p.isSet("allow_register_during_netsplit", "on") || p.isSet("allow_publish_during_netsplit", "on")
}

// mayGoAlone reports whether a node may acknowledge messages without its replica, and without recording that.
func (p *plan) mayGoAlone() bool {
	return p.servesAlone() || p.nodes == 2 || p.nodes == 3 && len(p.actions) > 0 || p.count(actionRecover, actionRecoverEmpty, actionWipeAll) > 0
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
	return fmt.Sprintf("%d nodes, netsplit %s, %s", p.nodes, bits, cmp.Or(strings.Join(kinds, " "), "no faults"))
}

func (p *plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "plan: %s; network delay up to %v\n", p.summary(), p.delay)
	for _, key := range slices.Sorted(maps.Keys(p.settings)) {
		fmt.Fprintf(&b, "  %s = %s\n", key, p.settings[key])
	}
	return b.String()
}

// limitsQueues reports whether the workload can reach a limit that drops messages.
func (p *plan) limitsQueues() bool {
	return p.isSet("max_offline_messages", "0", "1", "5") || p.isSet("max_online_messages", "1", "5") || p.isSet("max_online_bytes", "1") || p.dropsFromSpool()
}

func (p *plan) dropsFromSpool() bool {
	return p.isSet("cluster_spool_full", "drop") && p.settings["cluster_spool_max_bytes"] != ""
}

// detectsSlowly reports whether the nodes are configured to take long to notice a failure.
func (p *plan) detectsSlowly() bool {
	return p.isSet("metadata.leader_timeout", "10s") || p.isSet("link_ack_timeout", "1h") || p.isSet("netsplit_grace", "1h")
}

// losesLeaders reports whether a lost packet is enough to start an election.
func (p *plan) losesLeaders() bool { return p.isSet("metadata.leader_timeout", "200ms") }

// isHasty reports whether a timeout is so short that it expires without a fault, when a packet is lost.
func (p *plan) isHasty() bool {
	return p.losesLeaders() || p.isSet("link_ack_timeout", "100") || p.isSet("remote_enqueue_timeout", "0", "1", "100")
}
