package mainjob

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var isEmulated = flag.Bool("arm64", false, "build the programs for arm64, and run the main job with them under qemu-user")

// TestPairOnARM64 builds the programs as a release does. The emulator runs their instructions, but keeps the memory ordering of
// this machine.
func TestPairOnARM64(t *testing.T) {
	if !*isEmulated {
		t.Skip("run make soak STEPS=arm64")
	}
	const emulator = "qemu-aarch64"
	if _, err := exec.LookPath(emulator); err != nil {
		t.Skipf("needs %s; Debian's qemu-user has it", emulator)
	}
	bin := t.TempDir()
	if r := clustertest.Run(t.Context(), "env", "ARCHES=arm64", "nice", "../../../scripts/programs.sh", bin, "dev"); r.Code != 0 {
		t.Fatalf("building the programs: %s", r.Stderr)
	}
	for _, name := range []string{"broker", "mqadmin"} {
		script := fmt.Sprintf("#!/bin/sh\nexec %s \"${0%%/*}/arm64/%s\" \"$@\"\n", emulator, name)
		check(t, os.WriteFile(filepath.Join(bin, name), []byte(script), 0o755))
	}
	runMainJob(t, bin)
}
