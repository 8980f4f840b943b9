package simulation_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var witnessSeeds = flag.Uint64("witness-seeds", defaultRestartSeeds, "number of workloads on two nodes and a witness to run")

// TestWitnessWorkload runs the pair with a witness and one fault at a time, which excuses no loss and no repeat.
func TestWitnessWorkload(t *testing.T) {
	runWorkloads(t, "witness", *witnessSeeds)
}

// newWitnessPlan draws one fault for each of the three nodes or its links. In some seeds a node then loses its disk.
func newWitnessPlan(seed uint64) plan {
	rng := rand.New(rand.NewPCG(seed, 83))
	p := drawCluster(rng, seed, true)
	p.hasWitness, p.isExact = true, true
	p.failedStarts = drawFailedStarts(seed)
	p.drawSequence(rng, 3, 14*time.Second, faultKill, faultPowerOff, faultRestart, faultIsolate, faultCutLink, faultCutLink, faultPause, faultTear)
	for i, node := range rng.Perm(p.countMembers()) {
		p.faults[i].node, p.faults[i].hitsWitness = node%p.nodes, node == p.nodes
	}
	if rng.IntN(4) == 0 {
		p.actions = drawSteps(rng, 1, p.nodes, []stepKind{actionReplaceDead})
		p.actions[0].lasts %= 14 * time.Second
		p.actions[0].hitsWitness = rng.IntN(3) == 0
	}
	return p
}

// withSomeWitnesses adds a witness to a quarter of the plans with two nodes. It leaves their other choices as they are.
func withSomeWitnesses(draw func(seed uint64) plan) func(uint64) plan {
	return func(seed uint64) plan {
		p, rng := draw(seed), rand.New(rand.NewPCG(seed, 82))
		p.hasWitness = p.nodes == 2 && rng.IntN(4) == 0
		for _, steps := range [][]step{p.faults, p.actions} {
			for i := range steps {
				steps[i].hitsWitness = p.hasWitness && rng.IntN(4) == 0
			}
		}
		return p
	}
}

func (p *plan) countMembers() int {
	if p.hasWitness {
		return p.nodes + 1
	}
	return p.nodes
}

func (p *plan) describeNodes() string {
	if p.hasWitness {
		return fmt.Sprint(p.nodes, " nodes and a witness")
	}
	return fmt.Sprint(p.nodes, " nodes")
}

// listEffectiveSettings returns the settings for the checker. It omits those that a witness overrides.
func (p *plan) listEffectiveSettings() map[string]string {
	settings := maps.Clone(p.settings)
	maps.DeleteFunc(settings, func(key, _ string) bool { return p.hasWitness && slices.Contains(netsplitSettings, key) })
	return settings
}

// listConfiguredSettings returns the settings for the brokers. The checker knows only one set for the whole run, so they get the
// effective ones if an action may remove the witness during a fault.
func (p *plan) listConfiguredSettings() map[string]string {
	if len(p.actions) > 0 && !p.isSequential {
		return p.listEffectiveSettings()
	}
	return maps.Clone(p.settings)
}

// dataNodes returns the nodes in use that accept clients.
func (w *workload) dataNodes() []*simulation.Node {
	return slices.DeleteFunc(slices.Clone(w.nodes()), func(n *simulation.Node) bool { return n.IsWitness })
}

// checkWitnessUnused returns an error if n is a witness and does the work of a data node.
func checkWitnessUnused(n *simulation.Node) error {
	if !n.IsWitness {
		return nil
	}
	p := n.Parts()
	for _, r := range p.Meta.Replicas() {
		if r.Node == p.Node || r.Holder == p.Node {
			return fmt.Errorf("the witness has a part in a second copy: %+v", r)
		}
	}
	for s := range p.Meta.Sessions {
		if s.AwaitsNode(p.Node) {
			return fmt.Errorf("the witness has the session %s", s.ID)
		}
	}
	if jobs, leads := p.Groups.CountWaiting(), p.Meta.Status().Leads; jobs > 0 || leads {
		return fmt.Errorf("the witness has %d jobs; it leads: %v", jobs, leads)
	}
	return nil
}
