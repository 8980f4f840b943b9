package simulation_test

import (
	"slices"
	"sync"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// effects lists how each kind of step can harm messages. A stop, a join, a leave and a new address cannot.
var effects = map[stepKind][]record.Effect{
	faultKill: {record.Down}, faultPowerOff: {record.Down}, faultBlackout: {record.Down},
	eventPowerCut: {record.Down},
	faultIsolate:  {record.Cut}, faultCutLink: {record.Cut}, faultSplit: {record.Cut},
	faultPause: {record.Cut}, faultTear: {record.Cut}, faultSlow: {record.Cut},
	faultProxyStop: {record.Cut}, faultReset: {record.Cut},
	faultDiskFull: {record.BadDisk}, faultBadDisk: {record.BadDisk},
	faultClockStep:     {record.ClockStep},
	faultClockReset:    {record.Down, record.ClockStep},
	actionRemoveDead:   {record.Down, record.Removed},
	actionReplaceDead:  {record.Down, record.Removed, record.MetadataLost, record.DiskLost},
	actionRecover:      {record.Down, record.Removed, record.MetadataLost},
	actionRecoverEmpty: {record.Down, record.Removed, record.MetadataLost, record.DiskLost},
	actionWipeOne:      {record.Down, record.Removed, record.MetadataLost},
	actionWipeAll:      {record.Down, record.Removed, record.MetadataLost, record.Wiped},
	actionNewAddresses: {record.Down},
}

// timeline records the faults and actions as they really happen.
type timeline struct {
	history *simulation.History
	mu      sync.Mutex
	faults  []record.Fault
}

// begin records the beginning of a fault or action, and returns the function that records its end.
func (t *timeline) begin(kind stepKind, detail string, nodes ...*simulation.Node) (end func()) {
	return t.beginCut(kind, detail, nodes, nil)
}

// beginCut is begin for a fault between some nodes and other hosts.
func (t *timeline) beginCut(kind stepKind, detail string, nodes []*simulation.Node, peers []string) (end func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := len(t.faults)
	t.faults = append(t.faults, record.Fault{
		Interval: record.Interval{From: t.history.Now(), To: record.Never},
		Kind:     string(kind), Detail: detail, Effects: effects[kind], Nodes: hostNames(nodes), Peers: peers,
	})
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.faults[i].To = t.history.Now()
	}
}

// amend changes the step of a kind that is in progress on a node.
func (t *timeline) amend(kind stepKind, n *simulation.Node, change func(*record.Fault)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, f := range t.faults {
		if f.To == record.Never && f.Kind == string(kind) && slices.Contains(f.Nodes, n.Name) {
			change(&t.faults[i])
		}
	}
}

// listSince returns the steps that had not ended at a time.
func (t *timeline) listSince(at record.Time) []record.Fault {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(t.faults), func(f record.Fault) bool { return f.To < at })
}

// troubledNodes returns the data nodes that run but are separated from others now.
func (w *workload) troubledNodes() (nodes []*simulation.Node) {
	for _, f := range w.timeline.listSince(record.Never) {
		separates := slices.Contains([]stepKind{faultIsolate, faultCutLink, faultSplit, faultPause, faultDiskFull, faultProxyStop, faultReset}, stepKind(f.Kind))
		for _, n := range w.c.Nodes {
			if separates && !n.IsWitness && slices.Contains(f.Nodes, n.Name) {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}
