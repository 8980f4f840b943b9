package clustertest_test

import (
	"crypto/rand"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var historyLength = flag.Int("history-length", 0, "number of messages in TestLongHistory; 0 skips the test")

func TestLongHistory(t *testing.T) {
	if *historyLength == 0 {
		t.Skip("takes minutes; run make soak STEPS=history")
	}
	const last, batch = 1000, 1000
	p := smallPair{t: t, nodes: startCluster(t, 2, append(clustertest.PairSettings(), fmt.Sprintf("memory_budget = %dMB", *memoryBudget))...)}
	p.awaitRecovery()
	p.run("group add name=history topic=billing history=7d")
	publish := func(count int) {
		var publishers errgroup.Group
		var accepted atomic.Int64
		for i, n := range p.nodes {
			c := dialPlain(t, n, fmt.Sprint("publisher", i), false, "")
			defer c.Close()
			publishers.Go(func() (err error) {
				payload := make([]byte, 1000)
				for left := count / len(p.nodes); left > 0 && err == nil; left -= batch {
					rand.Read(payload)
					err = flood(c, packet.Publish{Topic: "billing", QoS: 1, Payload: payload}, min(left, batch), &accepted)
				}
				return err
			})
		}
		if p.check(publishers.Wait()); accepted.Load() != int64(count) {
			t.Fatalf("%d of %d messages were accepted", accepted.Load(), count)
		}
	}
	publish(*historyLength - last)
	since := time.Now()
	publish(last)
	p.run("group add name=billing topic=billing")
	copyAll := func(selection string, want int) {
		began := time.Now()
		got := p.query("group copy name=history to=billing --jq .result.effect.counts.messages_copied " + selection)
		if t.Log("copied", got, "messages in", time.Since(began)); got != want {
			t.Errorf("want %d messages", want)
		}
	}
	copyAll("since="+since.Format(time.RFC3339Nano), last)
	checkPeakBelow(t, p.nodes[1], 1)
	p.nodes[1].Kill()
	await(t, func() error {
		if r := p.nodes[0].Admin(t.Context(), "group", "read", "name=history", "--limit", "1"); r.Code != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	copyAll("", *historyLength)
	checkPeakBelow(t, p.nodes[0], 1)
}

// query runs a command that prints a number.
func (p smallPair) query(line string) int {
	p.t.Helper()
	r := p.nodes[0].Admin(p.t.Context(), strings.Fields(line)...)
	n, err := strconv.Atoi(strings.TrimSpace(r.Stdout))
	if err != nil || r.Code != 0 {
		p.t.Fatalf("%s: %+v", line, r)
	}
	return n
}

func TestSystemHistoryGivesUpItsRoom(t *testing.T) {
	const size, countHistory = 250_000, "group show name=history --jq .groups[].waiting"
	p := startSmallPair(t, [2]int{450, 450}, "max_online_messages = auto", "max_offline_messages = auto")
	p.run("group add name=history topic=# history=7d")
	for _, n := range p.nodes { // each node gets about as much as its disk holds
		if accepted := p.fill(n, size, 1200, oneTopic("readings")); accepted < 1200 {
			t.Fatalf("%s has refused a message for the history alone, after %d", n.Name, accepted)
		}
	}
	p.expectService(p.nodes...)
	await(t, func() error { // the disks free the dropped messages after some seconds
		p.fill(p.nodes[1], size, 20, oneTopic("readings"))
		if kept := p.query(countHistory); kept < 40 {
			return fmt.Errorf("the history has only %d messages", kept)
		}
		return nil
	})
	before := p.query(countHistory)
	jobs := p.fill(p.nodes[0], size, 2000, oneTopic("forgotten"))
	kept := p.query(countHistory)
	if t.Logf("the group has taken %d jobs, and the history has shrunk from %d to %d messages", jobs, before, kept); kept > 0 {
		t.Error("the group was refused although the history has messages")
	}
	p.checkResources()
}
