package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const (
	// willFilter matches the status topics of all devices. The subscribers that stay have it.
	willFilter = "w/+"
	// willDeadline is how soon the other nodes publish the wills of a dead node, if they have a majority.
	willDeadline = 15 * time.Second
	// willMargin covers the transit of packets, including those that are lost and sent again.
	willMargin = 2 * time.Second
)

// deviceFate is how the connection of a device ends, unless its node ends it first.
type deviceFate string

const (
	deviceDisconnects deviceFate = "sends DISCONNECT"
	deviceVanishes    deviceFate = "drops its connection for good"
	deviceReturns     deviceFate = "drops its connection and returns"
	deviceTakesOver   deviceFate = "returns while its connection is open"
)

// device connects once with a retained will, "offline". If it returns, it has no will and retains
// "online". Every device has a client id and a topic of its own, so each will has one short story.
type device struct {
	actor
	fate  deviceFate
	delay time.Duration // of the will
	first *simulation.Node
	err   error // of the first CONNECT
	// The times of the first CONNECT, of the end of that connection as the device saw it, and of the next
	// CONNECT and the next successful CONNACK.
	began, ended, returning, returned time.Time
	online                            *simulation.Sending
}

func (d *device) topic() string { return "w/" + d.ID }
func (d *device) will() string  { return d.ID + ":offline" }

// startDevices lets devices connect at random moments, and to the node of each step shortly before it.
func (w *workload) startDevices() {
	rng := w.source(1)
	start := func(after time.Duration, node int) {
		i := len(w.devices)
		d := &device{actor: w.newActor(fmt.Sprintf("dev%02d", i), 1000+i, rng.IntN(3) > 0)}
		d.fate = pick(rng, deviceDisconnects, deviceVanishes, deviceVanishes, deviceVanishes, deviceReturns, deviceReturns, deviceTakesOver)
		if d.Durable && rng.IntN(2) == 0 {
			d.Version, d.delay = 5, pick(rng, time.Second, 8*time.Second)
		}
		w.devices = append(w.devices, d)
		w.wg.Go(func() {
			time.Sleep(after)
			d.node = w.target(step{node: node}, d.rng)
			d.run()
		})
	}
	for range 6 {
		start(between(rng, 0, busyTime), rng.IntN(w.plan.nodes))
	}
	for _, s := range slices.Concat(w.plan.faults, w.plan.actions) {
		start(s.at-between(rng, 0, time.Second), s.node)
		start(s.at-between(rng, 0, time.Second), s.node)
	}
}

func (d *device) run() {
	d.Will = &packet.Will{Topic: d.topic(), Payload: []byte(d.will()), QoS: 2, Retain: true, Delay: uint32(d.delay / time.Second)}
	d.first, d.began = d.node, time.Now()
	if _, d.err = d.dial(d.Connect); d.err != nil {
		d.ended = time.Now()
		return
	}
	d.Will = nil
	select {
	case <-d.Gone():
		if d.fate == deviceDisconnects {
			d.fate = deviceVanishes
		}
	case <-time.After(between(d.rng, time.Second, 12*time.Second)):
	}
	d.ended = time.Now()
	switch d.fate {
	case deviceDisconnects:
		d.Disconnect()
	case deviceVanishes:
		d.Drop()
	case deviceReturns:
		d.Drop()
		pause(d.rng, pick(d.rng, 10*time.Millisecond, 4*time.Second))
		d.comeBack()
	case deviceTakesOver:
		d.comeBack()
	}
}

// comeBack connects to any node that accepts the device, and reports it as online.
func (d *device) comeBack() {
	d.returning = time.Now()
	d.w.repeat(d.ID+" returns", func() error {
		d.move()
		_, err := d.dial(d.TakeOver)
		if err != nil {
			pause(d.rng, d.w.pace(2*time.Second))
		}
		return err
	})
	d.returned = time.Now()
	d.online = d.Publish(d.topic(), d.ID+":online", 1, true)
	kept(d.Client, d.online)
	d.Disconnect()
}

// watchers returns the subscribers that receive wills.
func (k *checker) watchers() []*subscriber {
	return slices.DeleteFunc(slices.Clone(k.w.subs), func(s *subscriber) bool { return !slices.Contains(s.others, willFilter) })
}

// checkWill checks that a will was published if and only if it should have been, once, and in time.
func (k *checker) checkWill(d *device) {
	report := func(kind findingKind, format string, args ...any) {
		story := fmt.Sprintf("%s (on %s, delay %v, %s) ", d.ID, d.first.Name, d.delay, d.fate)
		k.report(kind, d.will(), []string{d.ID}, story+format, args...)
	}
	retained := k.retainedValue(d.topic())
	published := retained == d.will()
	for _, s := range k.watchers() {
		copies := k.received[s][d.will()]
		published = published || len(copies) > 0
		if len(copies) > 1 && !k.excuseWillTwice(d, copies) {
			report(kindWillTwice, "had its will delivered to %s %d times", s.ID, len(copies))
		}
	}
	_, refused := errors.AsType[*simulation.RefusedError](d.err)
	switch {
	case refused && published && !k.excuseWillAfterDisconnect(d):
		report(kindWillUnwanted, "was refused, but its will was published")
	case d.err != nil: // without a CONNACK the device does not know whether it was accepted
	case published && d.fate == deviceDisconnects && !k.excuseWillAfterDisconnect(d):
		report(kindWillUnwanted, "had its will published")
	case published && k.hasResumedInTime(d) && !k.excuseWillAfterReturn(d):
		report(kindWillUnwanted, "resumed its session within the delay, but its will was published")
	case retained == d.will() && d.online != nil && d.online.Kept && !k.excuseWillAfterReturn(d):
		report(kindWillStale, "is online, but its former will has replaced the retained status")
	case !published && k.isWillDue(d) && !k.excuseWillLost(d):
		report(kindWillLost, "never had its will published")
	}
	if d.err == nil && k.isWillLate(d) {
		report(kindWillLate, "lost its node, and the other nodes did not publish its will within %v", willDeadline+d.delay)
	}
}

// hasResumedInTime reports whether the device was back before the delay of its will could have passed.
func (k *checker) hasResumedInTime(d *device) bool {
	if d.delay == 0 || d.returned.IsZero() {
		return false
	}
	ended := d.ended // a fault may end the connection before the device notices it
	if spans := k.w.timeline.during(d.began, d.ended); len(spans) > 0 {
		ended = slices.MaxFunc([]time.Time{d.began, spans[0].from}, time.Time.Compare)
	}
	return d.returned.Before(ended.Add(d.delay - willMargin))
}

// isWillDue reports whether the will must be published. A device that returns cancels a will that a fault
// has held up.
func (k *checker) isWillDue(d *device) bool {
	switch {
	case d.fate == deviceDisconnects:
		return false
	case d.fate == deviceVanishes:
		return true
	case !k.w.timeline.isCalm(d.began, d.returned.Add(willMargin)), k.w.plan.losesLeaders():
		return false
	case k.hasLogged("could not publish a will message", d.ended, d.returned): // a limit has delayed it
		return false
	default:
		return d.delay == 0 || d.returning.After(d.ended.Add(d.delay+willMargin))
	}
}

// isWillLate reports whether the will of a dead node's client missed its deadline. That is only
// known if nothing else disturbed the cluster, and a watcher on another node was there to see it.
func (k *checker) isWillLate(d *device) bool {
	p := &k.w.plan
	relevant := func(until time.Time) []span {
		return slices.DeleteFunc(k.w.timeline.during(d.began, until), func(s span) bool { return s.is(faultTear, faultClockStep) })
	}
	spans := relevant(d.ended)
	if d.fate != deviceVanishes || len(spans) != 1 || p.nodes < 3 || p.limitsQueues() || p.detectsSlowly() || p.isSet("message_store.without_copy", "refuse") {
		return false
	}
	death := spans[0]
	deadline := death.from.Add(willDeadline + d.delay)
	hasDied := death.is(faultKill, faultPowerOff, actionRemoveDead, actionReplaceDead) && death.affects(d.first)
	if !hasDied || death.from.Before(d.began) || len(relevant(deadline)) > 1 {
		return false
	}
	watchers := slices.DeleteFunc(k.watchers(), func(s *subscriber) bool { return s.node == d.first })
	isDown := death.to.After(deadline) // a node that returns earlier publishes the will itself
	return isDown && len(watchers) > 0 && !slices.ContainsFunc(watchers, func(s *subscriber) bool {
		copies := k.received[s][d.will()]
		return len(copies) > 0 && copies[0].At.Before(deadline)
	})
}
