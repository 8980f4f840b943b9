package simulation_test

import (
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

var heapProfiles = flag.String("heap-profiles", "", "prefix of the files to which TestAgeing writes the heap of the rounds that it compares")

const (
	// By youngRound, the longest retention time has passed for the first round.
	youngRound, oldRound = 5, 20
	roundTime            = 3 * time.Minute
	visitsPerRound       = 12
)

// TestAgeing runs equal rounds on the pair. The last one must cost no more, and leave no more, than an early one. The first node
// never restarts, because that would hide a leak. The test is not parallel, because it measures the heap of the process.
func TestAgeing(t *testing.T) {
	if testing.Short() || isRaceEnabled {
		t.Skip("simulates two hours")
	}
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = heapSampleBytes
	for _, name := range []string{"both", "survivor"} {
		t.Run(name, func(t *testing.T) {
			o := simulation.Options{Seed: *firstSeed, Nodes: 2, Settings: maps.Clone(pairSettings), SyncTime: time.Millisecond}
			o.Settings["delayed_publish"], o.Settings["shutdown_timeout"] = "on", usualShutdownTimeout
			bubbleWithoutReplay(t, o, func(c *simulation.Cluster) { newAgeing(c, name == "survivor").run(name) })
		})
	}
}

// ageing is one run of TestAgeing.
type ageing struct {
	*workQueue
	// home never stops. other is home too if the second node is down.
	home, other               *simulation.Node
	producer, resident, nomad *simulation.Client
	fails                     func(payload string) bool
	jobs                      int
}

func newAgeing(c *simulation.Cluster, isAlone bool) *ageing {
	awaitCopies(c)
	q := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs"}}
	a := &ageing{workQueue: q, home: c.Nodes[0], other: c.Nodes[1]}
	q.declare(groupRules{RetryDelay: 100 * time.Millisecond, DeliveryLimit: 20})
	a.leaveSubscriber("left behind", a.other)
	if isAlone {
		a.other.Stop()
		a.other = a.home
	}
	a.producer = connect(c, "producer", 5, true, a.home)
	a.resident, a.nomad = a.joinFailing("resident", a.home), a.joinFailing("nomad", a.home)
	subscribe(c, a.resident, "status/+", 1)
	return a
}

func (a *ageing) joinFailing(id string, n *simulation.Node) *simulation.Client {
	cl := a.newWorker(id, true, 0)
	cl.Fails = func(r simulation.Received) bool { return r.Topic == "jobs" && a.fails(r.Payload) }
	if id == "cron" {
		cl.Expiry = 1
	}
	return a.join(cl, n)
}

// leaveSubscriber leaves a session that collects messages until it expires.
func (a *ageing) leaveSubscriber(id string, n *simulation.Node) {
	subscribeExpiring(a.Cluster, id, 10, n, "status/+").Disconnect()
}

func (a *ageing) run(name string) {
	limits := simulation.Footprint{}
	for round := 1; round <= oldRound; round++ {
		before, end := a.Effort(), time.Now().Add(roundTime)
		a.runRound(round)
		time.Sleep(time.Until(end))
		a.expectFigures(groupFigures{completed: a.jobs})
		if round != youngRound && round != oldRound {
			continue
		}
		now := a.measureRound(before)
		a.T.Logf("round %d: %v", round, now)
		a.saveHeap(fmt.Sprint(name, "-", round))
		if round == youngRound {
			for q, size := range now {
				limits[q] = size + size/5
			}
			// A queue remembers the tickets of 128 processes, because the disk of any of them may return. Three workers get jobs from each.
			sets := 3 * (oldRound - youngRound) * int(a.Effort().Starts-before.Starts)
			limits[simulation.StoredNotes] += sets
			limits[simulation.NoteBytes] += 50 * sets
		} else if err := compareFootprint(now, limits); err != nil {
			a.T.Errorf("seed %d: %s ×1\n%v", *firstSeed, record.KindResidue, err)
		}
	}
	if a.other == a.home { // the merge must not bring anything back
		startNode(a.Cluster, a.Nodes[1])
		time.Sleep(time.Minute)
		a.expectFigures(groupFigures{completed: a.jobs})
		a.must(expectCount(a.Nodes[1].Parts().Meta.View().SessionCount(), 3))
	}
}

func (a *ageing) runRound(round int) {
	for visit := range visitsPerRound {
		n, id := []*simulation.Node{a.other, a.home}[visit%2], fmt.Sprintf("%02d-%02d", round, visit)
		_, err := a.nomad.Connect(n)
		a.must(err)
		a.runJobs(id, n)
		a.runRequest(id, n)
		a.leaveSubscriber("visitor-"+id, n)
		a.loseDevice(id, n)
		time.Sleep(2 * time.Second)
	}
	if a.other == a.home {
		return
	}
	time.Sleep(5 * time.Second)
	if round%3 == 0 {
		a.other.Kill()
	} else {
		a.other.Stop()
	}
	time.Sleep(5 * time.Second)
	startNode(a.Cluster, a.other)
}

// runJobs has some jobs done while a recurring and a unique worker are online.
func (a *ageing) runJobs(id string, n *simulation.Node) {
	a.fails = newFailures()
	cron, unique := a.joinFailing("cron", n), a.join(a.newWorker("worker-"+id, false, 0), n)
	jobs := numbered("job", 10)
	sent := append(a.send(a.producer, 2, jobs...), a.producer.Publish(delayedTopic(1, "jobs"), "delayed", 2, false))
	a.awaitAnswers(sent)
	a.jobs += len(sent)
	time.Sleep(2500 * time.Millisecond)
	cron.Disconnect()
	unique.Disconnect()
}

// runRequest uses a unique reply topic, and a unique group.
func (a *ageing) runRequest(id string, n *simulation.Node) {
	topic := "reply/" + id
	asker, member := connect(a.Cluster, "asker-"+id, 5, false, n), connect(a.Cluster, "member-"+id, 4, false, a.home)
	subscribe(a.Cluster, asker, topic, 1)
	subscribe(a.Cluster, a.resident, topic, 1)
	subscribe(a.Cluster, member, "$share/"+id+"/"+topic, 1)
	publish(a.Cluster, a.producer, topic, "reply", 1, true)
	expect(a.Cluster, asker, "reply")
	expect(a.Cluster, member, "reply")
	asker.Disconnect()
	member.Disconnect()
	time.Sleep(100 * time.Millisecond) // the deletion below is a message too
	_, err := a.resident.Unsubscribe(topic)
	a.must(err)
	publish(a.Cluster, a.producer, topic, "", 1, true)
}

// loseDevice leaves a will, and a retained message that expires.
func (a *ageing) loseDevice(id string, n *simulation.Node) {
	device := a.Client("device-"+id, 5, false)
	device.Lifetime, device.Will = 5, &packet.Will{Topic: "status/" + id, Payload: []byte("offline"), QoS: 1}
	_, err := device.Connect(n)
	a.must(err)
	publish(a.Cluster, device, "status/"+id, "online", 1, true)
	device.Drop()
}

func (a *ageing) measureRound(before simulation.Effort) simulation.Footprint {
	f, err := a.MeasureFootprint()
	a.must(err)
	for _, t := range tariffs {
		f[simulation.Quantity(t.name+" of the round")] = int(t.read(a.Effort()) - t.read(before))
	}
	f["bytes of live heap"] = measureLiveHeap()
	return f
}

func (a *ageing) saveHeap(name string) {
	if *heapProfiles != "" {
		f, err := os.Create(*heapProfiles + name)
		a.must(err)
		defer f.Close()
		a.must(pprof.WriteHeapProfile(f))
	}
}

// heapSampleBytes is the mean distance between the samples of the memory profile.
const heapSampleBytes = 4096

// measureLiveHeap estimates the memory of the brokers from the profile, which tells it from that of the simulated disks and clients.
func measureLiveHeap() (bytes int) {
	runtime.GC() // with the next one, it empties the pools
	for _, r := range readMemoryProfile() {
		if r.InUseObjects() > 0 && !isSimulatedMemory(r.Stack()) && !isStorageBuffer(r.Stack()) {
			size := float64(r.InUseBytes() / r.InUseObjects())
			bytes += int(float64(r.InUseBytes()) / -math.Expm1(-size/heapSampleBytes))
		}
	}
	return bytes
}

// isSimulatedMemory is isSimulated, except for the memory that a broker allocates when the simulation starts it.
func isSimulatedMemory(stack []uintptr) bool {
	start := slices.IndexFunc(stack, func(pc uintptr) bool { return strings.Contains(runtime.FuncForPC(pc).Name(), "/internal/broker.") })
	if start >= 0 {
		stack = stack[:start+1]
	}
	return isSimulated(stack)
}

// isStorageBuffer reports whether memory belongs to a buffer that fills up to a configured size, and is then emptied. Its phase would
// hide any leak.
func isStorageBuffer(stack []uintptr) bool {
	return slices.ContainsFunc(stack, func(pc uintptr) bool { return storageBuffers.MatchString(runtime.FuncForPC(pc).Name()) })
}

var storageBuffers = regexp.MustCompile(`/pebble/v2|/young\.\(\*Builder\)|/replica\.\(\*changeLog\)`)
