package embedded_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// runMinimalGo runs a command of the go tool on the guide's first example, with the tag mqadmin_minimal.
func runMinimalGo(t *testing.T, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go tool")
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", append(args, "-tags=grpcnotrace,mqadmin_minimal", "-buildvcs=false", "./testdata/minimal")...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "CGO_ENABLED=0"), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return string(out)
}

func TestMinimalBuildGainsNoModule(t *testing.T) {
	known, err := os.ReadFile("testdata/minimal/modules.txt")
	must(t, err)
	modules := strings.Fields(runMinimalGo(t, "list", "-deps", "-f={{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}"))
	for _, module := range slices.Compact(slices.Sorted(slices.Values(modules))) {
		if !slices.Contains(strings.Fields(string(known)), module) {
			t.Errorf("a minimal build needs %s; keep it out with the build tag, or add it to testdata/minimal/modules.txt", module)
		}
	}
}

func TestMinimalBuildServesAndNamesWhatItLacks(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	program := filepath.Join(t.TempDir(), "minimal")
	runMinimalGo(t, "build", "-ldflags=-s", "-o", program)
	if out, err := exec.CommandContext(t.Context(), program).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	for part, settings := range map[string][]string{
		"vmq_diversity": {"plugins.vmq_diversity = on"},
		"console":       {"listener.http.default = 127.0.0.1:0", "listener.http.default.http_modules = [console]"},
	} {
		out, err := exec.CommandContext(t.Context(), program, settings...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), part) || !strings.Contains(string(out), "mqadmin_minimal") {
			t.Errorf("%s: %v: %s", part, err, out)
		}
	}
}
