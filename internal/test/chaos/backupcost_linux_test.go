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
		filling.Go(func() error { return r.publishRandom(ctx, n.MQTT, s.filter, mib<<20/len(r.nodes)) })
	}
	if err := filling.Wait(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *ring) publishRandom(ctx context.Context, address, topic string, total int) error {
	const size, window = 16 << 10, 20
	c, _, err := r.h.tryDial(ctx, address, "filler-"+topic, 5)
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
