package chaos

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var backupMiB = flag.Int("backup-mib", 0, "MiB of queued messages with which the cost of a backup or of a new second copy is measured")

// fillQueues queues incompressible messages of 16 KiB for a new session on each node.
func (r *ring) fillQueues(ctx context.Context, mib int) {
	r.runs++
	var filling errgroup.Group
	for i, n := range r.nodes {
		s := newSubscriber(fmt.Sprintf("full-%d-%d", r.runs, i), 5, r.h, func() {}, n.MQTT)
		s.filter = s.id
		if err := s.subscribe(ctx); err != nil {
			r.t.Fatal(err)
		}
		filling.Go(func() error { return publishRandom(ctx, n.MQTT, s.filter, mib<<20/len(r.nodes)) })
	}
	if err := filling.Wait(); err != nil {
		r.t.Fatal(err)
	}
}

func publishRandom(ctx context.Context, address, topic string, total int) error {
	const size, window = 16 << 10, 20
	c, _, err := tryDial(ctx, address, "filler-"+topic, 5)
	if err != nil {
		return err
	}
	defer c.nc.Close()
	payload := make([]byte, size)
	for sent := 0; err == nil && sent < total; sent += window * size {
		for id := range uint16(window) {
			_, _ = rand.Read(payload)                                                             // never fails
			_ = c.send(&packet.Publish{Topic: topic, Payload: payload, QoS: 1, PacketID: id + 1}) // recv reports a failure
		}
		for i := 0; i < window && err == nil; i++ {
			_, err = c.recv()
		}
	}
	return err
}

// measurePeak runs mqadmin, and returns the highest resident memory of it or of a node in MiB.
func (r *ring) measurePeak(ctx context.Context, args ...string) (peak int) {
	for _, n := range r.nodes {
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0); err != nil { // resets VmHWM
			r.t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(ctx, filepath.Join(clustertest.Bin(), "mqadmin"), append([]string{"--socket", r.nodes[0].Socket()}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	peaks := []int{int(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10)}
	for _, n := range r.nodes {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		if err != nil {
			r.t.Fatal(err)
		}
		kib, _ := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
		peaks = append(peaks, kib>>10)
	}
	r.t.Logf("%s: peak MiB of mqadmin and of the nodes: %v", args[0], peaks)
	return slices.Max(peaks)
}

// TestBackupMemory compares the memory for a quarter of the data with that for all of it.
func TestBackupMemory(t *testing.T) {
	if *backupMiB == 0 {
		t.Skip("needs -backup-mib")
	}
	const smallCache = "leveldb.maximum_memory = 16MB" // the cache may fill at any time, up to its limit
	ctx, file := t.Context(), filepath.Join(t.TempDir(), "cluster.backup")
	source := newRing(ctx, t, 1, 3, smallCache, "max_offline_bytes = 0")
	var saving, restoring []int
	for _, mib := range []int{*backupMiB / 4, *backupMiB * 3 / 4} {
		source.fillQueues(ctx, mib)
		saving = append(saving, source.measurePeak(ctx, "backup", file, "--rate", "1000"))
		restoring = append(restoring, newRing(ctx, t, 1, 1, smallCache).measurePeak(ctx, "restore", file))
		if info, err := os.Stat(file); err != nil || info.Size() < int64(mib)<<20 {
			t.Fatalf("the file lacks messages: %v, %v", info, err)
		}
	}
	for _, peaks := range [][]int{saving, restoring} {
		if peaks[1] > peaks[0]*5/4+32 {
			t.Errorf("the peak grew from %d to %d MiB with four times the data", peaks[0], peaks[1])
		}
	}
}

// measureP99 publishes to a durable subscriber on another node until ctx ends, and returns the 99th percentile of the time to PUBACK.
func (r *ring) measureP99(ctx context.Context) time.Duration {
	c, _, err := tryDial(r.t.Context(), r.nodes[0].MQTT, "probe", 5)
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.nc.Close()
	var times []time.Duration
	for ; ctx.Err() == nil || times == nil; time.Sleep(time.Millisecond) {
		began := time.Now()
		_ = c.send(&packet.Publish{Topic: "k/probe", Payload: []byte("probe"), QoS: 1, PacketID: 1}) // recv reports a failure
		if _, err := c.recv(); err != nil {
			r.t.Fatal(err)
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	p99 := times[len(times)*99/100]
	r.t.Logf("%d messages: p50 %v, p99 %v, longest %v", len(times), times[len(times)/2], p99, times[len(times)-1])
	return p99
}

// measureP99During is measureP99 for as long as job runs.
func (r *ring) measureP99During(ctx context.Context, what string, job func() error) time.Duration {
	running, done := context.WithCancel(ctx)
	go func() {
		defer done()
		began := time.Now()
		if err := job(); err != nil {
			r.t.Errorf("%s: %v", what, err)
		}
		r.t.Logf("%s took %v", what, time.Since(began))
	}()
	return r.measureP99(running)
}

// makeSecondCopies switches the cluster to two copies, and waits until they are current.
func (r *ring) makeSecondCopies(ctx context.Context) error {
	if result := r.nodes[0].Admin(ctx, "set", "message_store.copies=2", "--all"); result.Code != 0 {
		return fmt.Errorf("set: %+v", result)
	}
	ctx, cancel := context.WithTimeout(ctx, 20*patience)
	defer cancel()
	for {
		time.Sleep(time.Second) // each check starts a process, which must not disturb the measurement
		if err := clustertest.CheckCopies(ctx, clustertest.CopyCurrent, r.nodes...); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// TestCopyAndBackupLatency makes second copies of full queues, and then a backup. It compares the p99 of other clients
// with that of the cluster at rest, with two copies. It needs a machine that does nothing else.
func TestCopyAndBackupLatency(t *testing.T) {
	if *backupMiB == 0 {
		t.Skip("needs -backup-mib")
	}
	const thirdOfDefault = "message_store.copy_rate = 16MB" // the three nodes copy at the same time, and share one disk
	ctx := t.Context()
	r := newRing(ctx, t, 1, 3, "max_offline_bytes = 0", "message_store.copies = 1", thirdOfDefault)
	r.fillQueues(ctx, *backupMiB)
	t.Log("the queues are full")
	f := r.traffic(false)
	f.subscriber(ctx, r.nodes[1])
	f.begin(ctx)
	defer f.end(ctx)
	time.Sleep(10 * time.Second) // compactions of the new data
	copying := r.measureP99During(ctx, "the new copy", func() error { return r.makeSecondCopies(ctx) })
	rest := func() error {
		time.Sleep(time.Minute)
		return nil
	}
	before := r.measureP99During(ctx, "the rest", rest)
	saving := r.measureP99During(ctx, "the backup", func() error {
		if result := r.nodes[0].Admin(ctx, "backup", os.DevNull); result.Code != 0 {
			return fmt.Errorf("%+v", result)
		}
		return nil
	})
	atRest := (before + r.measureP99During(ctx, "the rest", rest)) / 2 // on a virtual machine it can double within minutes
	if max(copying, saving) > 2*atRest {
		t.Errorf("the p99 is %v at rest, %v during a new copy, and %v during a backup", atRest, copying, saving)
	}
}
