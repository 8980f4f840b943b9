package chaos

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// measurePubacks publishes to a durable subscriber on another node until ctx ends, and returns the times to PUBACK.
func (r *ring) measurePubacks(ctx context.Context) (times []time.Duration) {
	c, _, err := r.h.tryDial(r.t.Context(), r.nodes[0].MQTT, "probe", 5)
	if err != nil {
		r.t.Fatal(err)
	}
	defer c.nc.Close()
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		began := time.Now()
		_ = c.send(&packet.Publish{Topic: "k/probe", Payload: []byte("probe"), QoS: 1, PacketID: 1}) // recv reports a failure
		if _, err := c.recv(); err != nil {
			r.t.Fatal(err)
		}
		times = append(times, time.Since(began))
	}
	return times
}

// measurePubacksFor is measurePubacks with a time limit.
func (r *ring) measurePubacksFor(ctx context.Context, limit time.Duration) []time.Duration {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.measurePubacks(ctx)
}

// reportP99 logs the distribution of times, and returns its 99th percentile.
func reportP99(t *testing.T, what string, times []time.Duration) time.Duration {
	if len(times) == 0 {
		t.Fatalf("%s: no message was measured; raise -backup-mib", what)
	}
	slices.Sort(times)
	p99 := times[len(times)*99/100]
	t.Logf("%s: %d messages, p50 %v, p99 %v, longest %v", what, len(times), times[len(times)/2], p99, times[len(times)-1])
	return p99
}

// startJob runs job in the background, and returns a context that ends with it.
func startJob(t *testing.T, what string, job func() error) context.Context {
	running, done := context.WithCancel(t.Context())
	go func() {
		defer done()
		began := time.Now()
		if err := job(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		t.Logf("%s took %v", what, time.Since(began))
	}()
	return running
}

// makeSecondCopies switches the cluster to two copies, and waits until they are current.
func (r *ring) makeSecondCopies(ctx context.Context) error {
	if result := r.nodes[0].Admin(ctx, "set", "message_store.copies=2", "--all"); result.Code != 0 {
		return fmt.Errorf("set: %+v", result)
	}
	ctx, cancel := context.WithTimeout(ctx, 20*patience)
	defer cancel()
	for {
		time.Sleep(time.Second)
		if err := clustertest.CheckCopies(ctx, clustertest.CopyCurrent, r.nodes...); err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// measureBackup makes one backup and suspends it at intervals. It returns the times to PUBACK while the backup runs and
// while it is suspended. The two have to alternate, because the latency of a virtual machine can double within minutes.
func (r *ring) measureBackup(ctx context.Context) (saving, resting []time.Duration) {
	const (
		saveFor, restFor = 30 * time.Second, 10 * time.Second
		// The nodes read on until the buffers between them and mqadmin are full, and empty those buffers in a burst.
		fillBuffers, drainBuffers = 4 * time.Second, time.Second
	)
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(clustertest.Bin(), "mqadmin"), "--socket", r.nodes[0].Socket(), "backup", os.DevNull)
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	running := startJob(r.t, "the backup with its pauses", func() error {
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("%w\n%s", err, &output)
		}
		return nil
	})
	for running.Err() == nil {
		saving = append(saving, r.measurePubacksFor(running, saveFor)...)
		_ = cmd.Process.Signal(syscall.SIGSTOP) // fails only if the backup has ended
		time.Sleep(fillBuffers)
		resting = append(resting, r.measurePubacksFor(ctx, restFor)...)
		_ = cmd.Process.Signal(syscall.SIGCONT)
		time.Sleep(drainBuffers)
	}
	return saving, resting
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

	copying := r.measurePubacks(startJob(t, "the new copy", func() error { return r.makeSecondCopies(ctx) }))
	compareP99(t, "the new copy", copying, r.measurePubacksFor(ctx, time.Minute))
	saving, resting := r.measureBackup(ctx)
	compareP99(t, "the backup", saving, resting)
}

// compareP99 logs how much an activity has raised the p99.
func compareP99(t *testing.T, activity string, busy, resting []time.Duration) {
	ratio := float64(reportP99(t, "during "+activity, busy)) / float64(reportP99(t, "at rest", resting))
	t.Logf("the p99 during %s is %.2f times that at rest (target 2)", activity, ratio)
}
