package chaos

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var (
	delayedWaiting = flag.Int("delayed", 0, "how many delayed messages wait in TestDelayedMessagesWaitCheaply; 0 skips it")
	delayedTimed   = flag.Int("delayed-timed", 0, "how many delayed messages TestDelayedLateness measures; 0 skips it")
)

func newDelayingPair(t *testing.T) *growthCell {
	settings := append(clustertest.PairTuning(), "delayed_publish = on", fmt.Sprintf("memory_budget = %dMB", growthBudget>>20))
	c := &growthCell{ring: newRing(t.Context(), t, chooseSeed(t), 2, settings...), peaks: map[string]int{}}
	c.first, c.second = c.nodes[0], c.nodes[1]
	c.awaitSecondCopies(t.Context())
	return c
}

// publishDelayed sends messages in rounds, and completes the exchanges of each round. A payload begins with the message's number and
// the earliest time at which it may arrive.
func (r *ring) publishDelayed(ctx context.Context, n *clustertest.Node, qos byte, count int, delayOf func(i int) time.Duration) error {
	const round = 500
	c, _, err := r.h.tryDial(ctx, n.MQTT, "publisher", packet.V311)
	if err != nil {
		return err
	}
	defer c.nc.Close()
	for first := 0; first < count && err == nil; first += round {
		var packets []packet.Packet
		for i := first; i < min(first+round, count); i++ {
			delay, payload := delayOf(i).Truncate(time.Second), make([]byte, 100)
			binary.BigEndian.PutUint64(payload, uint64(i))
			binary.BigEndian.PutUint64(payload[8:], uint64(time.Now().Add(delay).UnixNano()))
			packets = append(packets, &packet.Publish{
				Topic: fmt.Sprintf("$delayed/%d/jobs", delay/time.Second), Payload: payload, QoS: qos, PacketID: uint16(i-first) + 1,
			})
		}
		err = c.send(packets...)
		for open := len(packets); open > 0 && err == nil; {
			var p packet.Packet
			p, err = c.recv()
			if a, ok := p.(*packet.Ack); ok && a.Kind == packet.TypePubrec {
				err = c.send(ack(packet.TypePubrel, a.PacketID))
			} else {
				open--
			}
		}
	}
	return err
}

// measureCPU returns the processor time that all nodes use in a period.
func (r *ring) measureCPU(period time.Duration) time.Duration {
	read := func() (sum time.Duration) {
		for _, n := range r.nodes {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
			if err != nil {
				r.t.Fatal(err)
			}
			for _, field := range strings.Fields(string(stat))[13:15] { // in user mode and in the kernel
				ticks, _ := strconv.Atoi(field)
				sum += time.Duration(ticks) * 10 * time.Millisecond
			}
		}
		return sum
	}
	before := read()
	time.Sleep(period)
	return read() - before
}

func (c *growthCell) awaitDelayed(ctx context.Context, n *clustertest.Node, want int) {
	c.t.Helper()
	c.await(ctx, func(ctx context.Context) error {
		counters, err := n.Counters(ctx)
		if got := counters["delayed_messages"]; err == nil && got != int64(want) {
			err = fmt.Errorf("%s has %d delayed messages, want %d", n.Name, got, want)
		}
		return err
	})
}

// A third each of the messages has ascending, descending and random delays, between one day and a month.
func TestDelayedMessagesWaitCheaply(t *testing.T) {
	count := *delayedWaiting
	if count == 0 {
		t.Skip("takes minutes; run make soak STEPS=delayed")
	}
	const day, period = 24 * time.Hour, 20 * time.Second
	ctx, c := t.Context(), newDelayingPair(t)
	idle, step := c.measureCPU(period), 30*day/time.Duration(count)
	if err := c.publishDelayed(ctx, c.second, 1, count, func(i int) time.Duration {
		return day + step*time.Duration([...]int{i, count - i, c.rng.IntN(count)}[i*3/count])
	}); err != nil {
		t.Fatal(err)
	}
	expectIdle := func(when string) {
		used := c.measureCPU(period)
		for tries := 0; used > idle+period/100 && tries < 5; tries++ { // the stores may still be compacting
			used = c.measureCPU(period)
		}
		if t.Logf("%s: %v of CPU time in %v, and %v without messages", when, used, period, idle); used > idle+period/100 {
			t.Error("the waiting messages cost more than 1 % of a core")
		}
	}
	c.awaitDelayed(ctx, c.second, count)
	expectIdle("waiting")
	if r := c.first.Admin(ctx, "delayed", "show", "--jq", ".messages|length"); strings.TrimSpace(r.Stdout) != strconv.Itoa(min(count, 100)) {
		t.Errorf("delayed show: %+v", r)
	}

	c.stopSecond()
	c.start(ctx, c.second)
	c.awaitSecondCopies(ctx)
	c.awaitDelayed(ctx, c.second, count)
	c.recordPeak(c.second)
	c.kill(c.second)
	c.awaitDelayed(ctx, c.first, count)
	c.start(ctx, c.second)
	c.awaitDelayed(ctx, c.first, 0)
	c.awaitDelayed(ctx, c.second, count)
	expectIdle("after a restart and a crash")
	for _, n := range c.nodes {
		c.recordPeak(n)
		ratio := float64(c.peaks[n.Name]) / growthBudget
		if t.Logf("%s took %.2f times its budget", n.Name, ratio); ratio >= maxPeak {
			t.Errorf("the memory of %s must stay below %v times its budget", n.Name, maxPeak)
		}
	}
}

// Jobs with QoS 2 and random delays of up to 30 s go to a worker on the other node. The result is meaningful only on a quiet machine.
func TestDelayedLateness(t *testing.T) {
	count := *delayedTimed
	if count == 0 {
		t.Skip("compares real time with a limit; run make soak STEPS=delayed")
	}
	ctx, c := t.Context(), newDelayingPair(t)
	worker, _, err := c.h.tryDial(ctx, c.first.MQTT, "worker", packet.V311)
	if err != nil {
		t.Fatal(err)
	}
	defer worker.nc.Close()
	worker.nc.SetDeadline(time.Now().Add(10 * patience))
	if err = worker.send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "$share/g/jobs", QoS: 2}}}); err == nil {
		_, err = worker.recv()
	}
	published := make(chan error, 1)
	go func() {
		published <- c.publishDelayed(ctx, c.second, 2, count, func(int) time.Duration { return time.Duration(1+c.rng.IntN(30)) * time.Second })
	}()
	var lateness []time.Duration
	hasArrived := make([]bool, count)
	for len(lateness) < count && err == nil {
		var p packet.Packet
		p, err = worker.recv()
		switch p := p.(type) {
		case *packet.Publish:
			i := binary.BigEndian.Uint64(p.Payload)
			if hasArrived[i] {
				t.Errorf("job %d has arrived twice", i)
			}
			hasArrived[i], lateness = true, append(lateness, time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(p.Payload[8:])))))
			err = worker.send(ack(packet.TypePubrec, p.PacketID))
		case *packet.Ack:
			err = worker.send(ack(packet.TypePubcomp, p.PacketID))
		}
	}
	if publishErr := <-published; err != nil || publishErr != nil {
		t.Fatalf("after %d jobs: worker: %v; publisher: %v", len(lateness), err, publishErr)
	}
	t.Logf("%d jobs were more than a second late when they entered their group", c.sumCounter(ctx, "delayed_late", c.nodes...))
	slices.Sort(lateness)
	least, p99 := lateness[0], lateness[count*99/100]
	if t.Logf("lateness: least %v, median %v, 99 %% %v, most %v", least, lateness[count/2], p99, lateness[count-1]); least < 0 || p99 >= time.Second {
		t.Error("no job may be early, and 99 % must be less than a second late")
	}
}
