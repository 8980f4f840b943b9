package clustertest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// smallPair is a cluster of two whose nodes each have a file system of their own.
type smallPair struct {
	t     *testing.T
	nodes []*clustertest.Node
}

func startSmallPair(t *testing.T, megabytes [2]int, settings ...string) smallPair {
	skipShort(t)
	p := smallPair{t: t}
	dir, err := os.MkdirTemp("", "disks") // the path of a socket has to be short
	p.check(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	common := []string{"overflow_wait = 0s", fmt.Sprintf("memory_budget = %dMB", *memoryBudget)}
	for i, size := range megabytes {
		n, err := clustertest.New(clustertest.Config{
			Bin: clustertest.Bin(), Dir: fmt.Sprint(dir, "/", i), Name: fmt.Sprintf("n%d@127.0.0.1", i),
			Settings: slices.Concat(clustertest.PairSettings(), common, settings),
		})
		p.check(err)
		p.check(os.MkdirAll(n.DataDir(), 0o700))
		if err := syscall.Mount("tmpfs", n.DataDir(), "tmpfs", 0, fmt.Sprintf("size=%dm,mode=700", size)); err != nil {
			t.Skip("needs root, to mount a small file system:", err)
		}
		t.Cleanup(func() { syscall.Unmount(n.DataDir(), syscall.MNT_DETACH) })
		p.check(n.Start(t.Context()))
		t.Cleanup(func() {
			if n.Kill(); t.Failed() {
				t.Log(n.Tail())
			}
		})
		p.nodes = append(p.nodes, n)
	}
	p.check(p.nodes[1].Join(t.Context(), p.nodes[0]))
	p.awaitRecovery()
	for _, name := range []string{"billing", "forgotten"} {
		p.run("group add name=" + name + " topic=" + name)
	}
	return p
}

func (p smallPair) check(err error) {
	if p.t.Helper(); err != nil {
		p.t.Fatal(err)
	}
}

func (p smallPair) run(line string) {
	p.t.Helper()
	if r := p.nodes[0].Admin(p.t.Context(), strings.Fields(line)...); r.Code != 0 {
		p.t.Fatalf("%s: %+v", line, r)
	}
}

// awaitRecovery waits until both nodes can write, and both copies are current.
func (p smallPair) awaitRecovery() {
	p.t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Minute*clustertest.Slowdown)
	defer cancel()
	p.check(clustertest.Await(ctx, func() error {
		if err := clustertest.CheckCopies(ctx, clustertest.CopyCurrent, p.nodes...); err != nil {
			return err
		}
		return p.checkBelow("message_store_unavailable", 1)
	}))
	p.t.Log("the copies are current after", time.Since(began))
}

func (p smallPair) checkBelow(metric string, limit int64) error {
	for _, n := range p.nodes {
		counters, err := n.Counters(p.t.Context())
		if value, ok := counters[metric]; !ok || value >= limit {
			return errors.Join(err, fmt.Errorf("%s of %s is %d", metric, n.Name, value))
		}
	}
	return nil
}

// fill publishes QoS 2 messages that cannot be compressed, until the first refusal. It returns the number of accepted ones.
func (p smallPair) fill(n *clustertest.Node, size, most int, topic func(int) string) int {
	p.t.Helper()
	c, payload := dialPlain(p.t, n, "publisher", false, ""), make([]byte, size)
	defer c.Close()
	for i := range most {
		rand.Read(payload)
		ack, err := mqtttest.Ask[*packet.Ack](c, &packet.Publish{Topic: topic(i), QoS: 2, PacketID: 1, Payload: payload})
		if p.check(err); ack.Reason.Failed() {
			return i
		}
		_, err = mqtttest.Ask[*packet.Ack](c, &packet.Ack{Kind: packet.TypePubrel, PacketID: 1})
		p.check(err)
	}
	return most
}

func oneTopic(name string) func(int) string { return func(int) string { return name } }

// work completes jobs with a durable worker.
func (p smallPair) work(n *clustertest.Node, group string, jobs int) {
	p.t.Helper()
	c := dialPlain(p.t, n, "worker", true, "")
	defer c.Close()
	c.Timeout = 2 * time.Minute
	p.check(c.Subscribe("$share/"+group+"/"+group, 1))
	for range jobs {
		job, err := mqtttest.Expect[*packet.Publish](c)
		p.check(err)
		p.check(c.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID}))
	}
	p.check(c.Send(&packet.Disconnect{}))
	c.Receive() // returns when the broker has read all acknowledgements
}

// expectService passes jobs through each of some nodes to a worker on the first.
func (p smallPair) expectService(nodes ...*clustertest.Node) {
	p.t.Helper()
	const jobs = 100
	for _, n := range nodes {
		if accepted := p.fill(n, 1000, jobs, oneTopic("billing")); accepted != jobs {
			p.t.Fatalf("%s has accepted only %d jobs", n.Name, accepted)
		}
	}
	p.work(nodes[0], "billing", jobs*len(nodes))
}

func (p smallPair) abandonSessions(count int) {
	var clients errgroup.Group
	clients.SetLimit(50)
	for i := range count {
		clients.Go(func() error {
			c, _, err := mqtttest.Join(p.t.Context(), p.nodes[i%2].MQTT, &packet.Connect{Version: packet.V311, ClientID: fmt.Sprint("device", i)})
			if err != nil {
				return err
			}
			defer c.Close()
			return c.Subscribe(fmt.Sprint("devices/", i), 1)
		})
	}
	p.check(clients.Wait())
}

func (p smallPair) checkResources() {
	p.t.Helper()
	p.check(errors.Join(p.checkBelow("message_store_refused", 1), p.checkBelow("queue_message_drop", 1)))
	for _, n := range p.nodes {
		if !clustertest.RaceEnabled {
			checkPeakMemory(p.t, n)
		}
	}
}

func TestSystemBacklogsLeaveRoom(t *testing.T) {
	const sessions = 2000
	p := startSmallPair(t, [2]int{500, 500}, "max_online_messages = auto", "max_offline_messages = auto")
	a, b := p.nodes[0], p.nodes[1]
	p.abandonSessions(sessions)
	device := func(i int) string { return fmt.Sprint("devices/", i%sessions) }
	if accepted := p.fill(a, 15_000, 2*sessions, device); accepted < 2*sessions {
		t.Fatalf("only %d messages are accepted although the disks have room", accepted)
	}
	fillBoth := func() {
		for _, n := range p.nodes {
			t.Log(n.Name, "accepts", p.fill(n, 250_000, 2000, oneTopic("forgotten")), "jobs and", p.fill(n, 15_000, 30_000, device), "messages")
		}
	}
	fillBoth()
	p.expectService(a, b)
	if r := a.Admin(t.Context(), "doctor"); !strings.Contains(r.Stdout, "$share/forgotten/forgotten") {
		t.Errorf("doctor does not name the backlog: %+v", r)
	}
	for _, stop := range []func(){func() { p.check(b.Stop(time.Minute)) }, b.Kill} {
		p.checkResources()
		stop()
		t.Log("alone:", p.fill(a, 15_000, 30_000, func(i int) string { return device(2*i + 1) }), "messages")
		p.expectService(a)
		p.check(b.Start(t.Context()))
		p.awaitRecovery()
		fillBoth()
		p.expectService(b, a)
	}
	p.run("group purge name=forgotten --yes")
	p.run("session delete --offline-for 1s --yes")
	p.awaitRecovery()
	await(t, func() error { return p.checkBelow("backlog_room_used_percent", 30) })
	p.expectService(a, b)
	p.checkResources()
}

// The stopped node had room when it last answered, but has to take everything that its partner accepts meanwhile.
func TestSystemBacklogLeavesRoomForStoppedHolder(t *testing.T) {
	const size = 250_000
	fillWithoutHolder := func(t *testing.T) (p smallPair, a, b *clustertest.Node) {
		p = startSmallPair(t, [2]int{700, 300}, "max_online_messages = auto", "max_offline_messages = auto")
		a, b = p.nodes[0], p.nodes[1]
		before := p.fill(a, size, 150, oneTopic("forgotten"))
		await(t, func() error { // these jobs take less of the room on the larger disk
			if counters, err := a.Counters(t.Context()); counters["backlog_room_used_percent"] < 15 {
				return errors.Join(err, errors.New("the node has not measured the disk of its second copy"))
			}
			return nil
		})
		p.check(b.Stop(time.Minute))
		alone := p.fill(a, size, 2000, oneTopic("forgotten"))
		if t.Log(before, "jobs before the stop, and", alone, "after it"); alone == 0 || (before+alone)*size > 200<<20 {
			t.Fatal("the backlog does not follow the room on the disk of the stopped node")
		}
		return p, a, b
	}
	t.Run("the holder returns", func(t *testing.T) {
		p, a, b := fillWithoutHolder(t)
		p.check(b.Start(t.Context()))
		p.awaitRecovery()
		p.expectService(a, b)
		p.checkResources()
	})
	t.Run("the holder is removed", func(t *testing.T) {
		p, a, b := fillWithoutHolder(t)
		p.run("cluster leave node=" + b.Name + " --accept-risk=quorum-loss")
		await(t, func() error {
			if accepted := p.fill(a, size, 400, oneTopic("forgotten")); accepted < 400 {
				return fmt.Errorf("the backlog took only %d more jobs", accepted)
			}
			return nil
		})
	})
}

// Without a reserve, the second copy fills the smaller disk, and falls far behind.
func TestSystemFullHolderRecovers(t *testing.T) {
	for name, kept := range map[string]int{"empty store": 0, "no room for two copies": 260} {
		t.Run(name, func(t *testing.T) {
			p := startSmallPair(t, [2]int{700, 280}, "message_store.reserved_space = 0")
			p.fill(p.nodes[0], 250_000, kept, oneTopic("billing"))
			p.fill(p.nodes[0], 250_000, 1100, oneTopic("forgotten"))
			if clustertest.CheckCopies(t.Context(), clustertest.CopyCurrent, p.nodes...) == nil {
				t.Fatal("the copy has not fallen behind")
			}
			p.run("group purge name=forgotten --yes")
			p.awaitRecovery()
			p.nodes[0].Kill()
			p.work(p.nodes[1], "billing", kept)
		})
	}
}

// The jobs pass through the store of the worker's node, where the second copy of the backlog has left little space.
func TestSystemWorkerDrainsFullDisks(t *testing.T) {
	for name, megabytes := range map[string][2]int{"equal disks": {250, 250}, "the worker's disk fills first": {400, 200}} {
		t.Run(name, func(t *testing.T) {
			p := startSmallPair(t, megabytes)
			jobs := p.fill(p.nodes[0], 100_000, 3000, oneTopic("forgotten"))
			p.work(p.nodes[1], "forgotten", jobs)
			p.awaitRecovery()
			for _, n := range p.nodes {
				if strings.Contains(n.Tail(), syscall.ENOSPC.Error()) {
					t.Errorf("%s has used up its disk", n.Name)
				}
			}
		})
	}
}
