package simulation_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// willFilter matches the status topics of all devices. The subscribers that stay have it.
const willFilter = "w/+"

// device connects once with a retained will, "offline". If it returns, it has no will and retains
// "online". Every device has a client id and a topic of its own, so each will has one short story.
type device struct {
	actor
	fate  record.Fate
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
		d.fate = pick(rng, record.Disconnects, record.Vanishes, record.Vanishes, record.Vanishes, record.Returns, record.Returns, record.TakesOver)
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
		if d.fate == record.Disconnects {
			d.fate = record.Vanishes
		}
	case <-time.After(between(d.rng, time.Second, 12*time.Second)):
	}
	d.ended = time.Now()
	switch d.fate {
	case record.Disconnects:
		d.Disconnect()
	case record.Vanishes:
		d.Drop()
	case record.Returns:
		d.Drop()
		pause(d.rng, pick(d.rng, 10*time.Millisecond, 4*time.Second))
		d.comeBack()
	case record.TakesOver:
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

func (d *device) recordHistory() *record.Device {
	_, refused := errors.AsType[*simulation.RefusedError](d.err)
	h := d.w.c.History
	return &record.Device{
		Client: d.Record(), Topic: d.topic(), Will: d.will(), Delay: d.delay, Fate: d.fate,
		Node: d.first.Name, Accepted: d.err == nil, Refused: refused, Online: d.online != nil && d.online.Kept,
		Began: h.Offset(d.began), Ended: h.Offset(d.ended), Returning: h.Offset(d.returning), Returned: h.Offset(d.returned),
	}
}
