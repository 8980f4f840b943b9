package simulation_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file names the parts of a plan, and removes them. The flag -without takes these names, and those of the kinds of steps.

// The names of plan.badStarts, plan.syncTime, plan.hardware, plan.jobs, plan.hasWitness, plan.slowVoter and plan.changesAccounts.
const (
	partBadStarts = "bad-starts"
	partFirewalls = "firewalls"
	partSlowSyncs = "slow-syncs"
	partHardware  = "hardware"
	partJobs      = "work-queue"
	partSlowVoter = "slow-voter"
	partWitness   = "witness"
	partNewUsers  = "new-users"
)

// name identifies a step within its plan, for example kill@4.844s.
func (s step) name() string { return fmt.Sprintf("%s@%v", s.kind, s.at) }

// listParts returns the names of everything that can be removed from the plan: the faults, the actions, the settings, and the rest.
func (p *plan) listParts() [][]string {
	var faults, actions, settings, rest []string
	for _, s := range p.faults {
		faults = append(faults, s.name())
	}
	for _, s := range p.actions {
		actions = append(actions, s.name())
	}
	for _, key := range slices.Sorted(maps.Keys(p.settings)) {
		isUsual := key == "shutdown_timeout" && p.isSet(key, usualShutdownTimeout)
		if !isUsual && !p.isStrict { // the promises of a strict plan depend on its settings
			settings = append(settings, key)
		}
	}
	if p.badStarts {
		rest = append(rest, partBadStarts)
	}
	if p.hasFirewalls && p.count(faultIsolate, faultCutLink, faultSplit) > 0 {
		rest = append(rest, partFirewalls)
	}
	if p.failedStarts {
		rest = append(rest, partFailedStarts)
	}
	if p.syncTime > 0 {
		rest = append(rest, partSlowSyncs)
	}
	if p.hardware != nil {
		rest = append(rest, partHardware)
	}
	if p.jobs != nil {
		rest = append(rest, partJobs)
	}
	if p.hasWitness && !p.isStrict { // a strict plan may have cuts only because it has a witness
		rest = append(rest, partWitness)
	}
	if p.slowVoter != nil {
		rest = append(rest, partSlowVoter)
	}
	if p.changesAccounts {
		rest = append(rest, partNewUsers)
	}
	return [][]string{faults, actions, rest, settings}
}

// without returns a copy of the plan that lacks the named parts and kinds of steps. The named settings have their usual values.
func (p *plan) without(names []string) *plan {
	isNamed := func(name string) bool { return slices.Contains(names, name) }
	isRemoved := func(s step) bool { return isNamed(string(s.kind)) || isNamed(s.name()) }
	rest := *p
	rest.faults = slices.DeleteFunc(slices.Clone(p.faults), isRemoved)
	rest.actions = slices.DeleteFunc(slices.Clone(p.actions), isRemoved)
	rest.badStarts = p.badStarts && !isNamed(partBadStarts) && !isNamed(string(faultBadDisk))
	rest.hasFirewalls = p.hasFirewalls && !isNamed(partFirewalls)
	rest.failedStarts = p.failedStarts && !isNamed(partFailedStarts)
	rest.changesAccounts = p.changesAccounts && !isNamed(partNewUsers)
	if isNamed(partSlowSyncs) {
		rest.syncTime = 0
	}
	if isNamed(partHardware) {
		rest.hardware = nil
	}
	if isNamed(partJobs) {
		rest.jobs = nil
	}
	rest.hasWitness = p.hasWitness && !isNamed(partWitness)
	if isNamed(partSlowVoter) || rest.countMembers() < 3 {
		rest.slowVoter = nil
	}
	rest.settings = map[string]string{"shutdown_timeout": usualShutdownTimeout}
	for key, value := range p.settings {
		if !isNamed(key) {
			rest.settings[key] = value
		}
	}
	rest.keepTimeRunning()
	return &rest
}

// describe prints the plan, with one line for each step.
func (p *plan) describe() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, network delay up to %v, round trip %v, syncs up to %v, bad starts: %v\nsettings: %v\n",
		p.describeNodes(), p.delay, p.findHardware().roundTrip, p.findHardware().syncTime, p.badStarts, p.settings)
	if p.failedStarts {
		b.WriteString("some starts crash or fail\n")
	}
	if p.changesAccounts {
		b.WriteString("users and rules are added under load\n")
	}
	if p.jobs != nil {
		fmt.Fprintf(&b, "work queue: %v\n", p.jobs)
	}
	if p.slowVoter != nil {
		fmt.Fprintln(&b, p.slowVoter)
	}
	for _, s := range slices.Concat(p.faults, p.actions) {
		node := fmt.Sprint("n", s.node+1)
		if s.node == theLeader {
			node = "the leader"
		}
		if s.hitsWitness && p.hasWitness {
			node = "the witness"
		}
		fmt.Fprintf(&b, "%s on %s for %v\n", s.name(), node, s.lasts)
	}
	return b.String()
}
