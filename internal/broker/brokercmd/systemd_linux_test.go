package brokercmd

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// unitValues returns the values of all lines with a key in the packaged unit.
func unitValues(t *testing.T, key string) (values []string) {
	t.Helper()
	unit, err := os.ReadFile("../../../scripts/packages/files/mqadmin.service")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(unit)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), key+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

// A broker that waits for its seeds says so to systemd. When the watchdog aborts it, it ends with a status for
// which the unit allows a restart, and leaves a report in the crash log.
func TestUnderSystemd(t *testing.T) {
	dir := t.TempDir()
	systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	cmd := exec.Command("sh", "-c", "ulimit -c 0; exec broker console --data-dir data --run-dir run --log-dir log")
	cmd.Dir, cmd.Env = dir, append(append(os.Environ(), unitValues(t, "Environment")...), "NOTIFY_SOCKET="+systemd.LocalAddr().String())
	for _, key := range []string{"LISTENER__TCP__DEFAULT", "LISTENER__VMQ__CLUSTERING", "LISTENER__HTTP__DEFAULT", "CLUSTER__SEEDS"} {
		address, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		cmd.Env = append(cmd.Env, "BROKER_"+key+"="+address)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()

	systemd.SetDeadline(time.Now().Add(time.Minute))
	for state, buf := "", make([]byte, 4096); !strings.HasPrefix(state, "STATUS=waiting for the nodes of cluster.seeds"); {
		n, _, err := systemd.ReadFrom(buf)
		if state = string(buf[:n]); err != nil || !strings.Contains(state, "EXTEND_TIMEOUT_USEC=") {
			t.Fatalf("systemd got %q: %v", state, err)
		}
	}
	cmd.Process.Signal(syscall.SIGABRT)
	cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code == 0 || slices.Contains(unitValues(t, "RestartPreventExitStatus"), strconv.Itoa(code)) {
		t.Errorf("an aborted broker ends with %v, and is not restarted", cmd.ProcessState)
	}
	if report, err := os.ReadFile(filepath.Join(dir, "log", "crash.log")); !strings.Contains(string(report), "SIGABRT") {
		t.Errorf("the crash log has %q: %v", report, err)
	}
}

// @privileged contains @chown, which admin.socket.group needs. systemd applies the lines in order.
func TestUnitAllowsChown(t *testing.T) {
	if lines := unitValues(t, "SystemCallFilter"); slices.Index(lines, "@chown") < slices.Index(lines, "~@privileged") {
		t.Errorf("the filters are %q", lines)
	}
}
