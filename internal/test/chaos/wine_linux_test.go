package chaos

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var (
	windows    = flag.Bool("windows", false, "run the programs for Windows under Wine")
	windowsBin = flag.String("windows-bin", "", "directory with broker.exe, mqadmin.exe and namedpipe.test.exe; without it they are built")
)

const mingw = "x86_64-w64-mingw32-gcc"

// requireWine skips a test unless it was asked for and the machine can run it.
func requireWine(t *testing.T) {
	t.Helper()
	if !*windows {
		t.Skip("takes minutes: run make soak STEPS=windows, or set -windows")
	}
	for _, program := range []string{"wine", "wineserver", mingw} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs Debian's packages wine, wine64 and gcc-mingw-w64-x86-64: %v", err)
		}
	}
	if out, err := isolate(exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up")).CombinedOutput(); err != nil {
		t.Skipf("needs root, namespaces and the program ip: %v %s", err, out)
	}
}

// buildForWindows returns the directory for the flag -windows-bin.
func buildForWindows(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	shell(t, "cd ../../..; export GOOS=windows GOARCH=amd64; go build -tags testdisk -ldflags=-w -o '%[1]s/' ./cmd/...; "+
		"go test -c -o '%[1]s/' ./internal/base/namedpipe", dir)
	return dir
}

// wine is a new installation of Wine. Its processes end with the namespaces of the test.
type wine struct {
	// driveC is the directory that programs see as C:\.
	driveC string
	// bin has scripts that run the programs, for clustertest.Config.
	bin string
}

// launcher is the script that runs a program. It turns the arguments that name a file on drive C into paths of Windows.
const launcher = `#!/bin/bash
drive='%s' args=()
for arg; do
	if [[ $arg == "$drive"/* ]]; then arg=C:${arg#"$drive"} arg=${arg//\//\\}; fi
	args+=("$arg")
done
exec wine 'C:\Program Files\mqadmin\%s.exe' "${args[@]}"
`

func bootWine(t *testing.T) *wine {
	t.Helper()
	prefix := t.TempDir()
	w := &wine{driveC: filepath.Join(prefix, "drive_c"), bin: t.TempDir()}
	t.Setenv("WINEPREFIX", prefix)
	t.Setenv("WINEDEBUG", "-all")
	t.Setenv("WINEDLLOVERRIDES", "mscoree,mshtml=") // or Wine offers to download them
	for _, name := range []string{"DISPLAY", "WAYLAND_DISPLAY", "XDG_CONFIG_HOME"} {
		t.Setenv(name, "")
	}
	shell(t, "ip link set lo up; mount -t proc proc /proc")
	t.Cleanup(func() { w.stopServer(t) })
	w.startServer(t)
	shell(t, "%s -shared -Wl,--image-base,0x180000000 -o '%s/windows/system32/bcryptprimitives.dll' testdata/bcryptprimitives.c", mingw, w.driveC)
	shell(t, "mkdir '%[1]s'; cp '%[2]s'/*.exe '%[1]s'", w.path("Program Files/mqadmin"), *windowsBin)
	for _, name := range []string{"broker", "mqadmin", "namedpipe.test"} {
		if err := os.WriteFile(filepath.Join(w.bin, name), fmt.Appendf(nil, launcher, w.driveC, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

// startServer starts Wine's server and its services, which stay. If a program under test started them, they would keep its output open.
func (w *wine) startServer(t *testing.T) {
	t.Helper()
	shell(t, "exec >'%s/boot.log' 2>&1; wineserver -p; wine cmd /c exit", w.bin)
}

func (w *wine) stopServer(t *testing.T) {
	t.Helper()
	shell(t, "wineserver -k; wineserver -w")
}

// path returns the path on this machine of a file on drive C.
func (w *wine) path(name string) string { return filepath.Join(w.driveC, name) }

// writeText writes a file as Notepad does.
func writeText(t *testing.T, path string, lines ...string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("\ufeff"+strings.Join(lines, "\r\n")+"\r\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// enter changes to a new directory on drive C until the test ends.
func (w *wine) enter(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(w.path(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Chdir(w.path(dir))
}

// expect runs a program, and checks its exit code and its output.
func (w *wine) expect(t *testing.T, code int, pattern, program string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 2*patience)
	defer cancel()
	r := clustertest.Run(ctx, filepath.Join(w.bin, program), args...)
	if r.Code != code || !regexp.MustCompile(pattern).MatchString(r.Stdout+r.Stderr) {
		t.Errorf("%s %s: %+v, want code %d and %s", program, strings.Join(args, " "), r, code, pattern)
	}
}

// newNode returns a node in a directory whose name has a space. Its files are written as on Windows.
func (w *wine) newNode(t *testing.T, name string, settings ...string) *clustertest.Node {
	t.Helper()
	dir := "node " + name
	settings = append(settings, `vmq_acl.acl_file = C:\`+dir+`\vmq.acl`)
	n, err := clustertest.New(clustertest.Config{Bin: w.bin, Dir: w.path(dir), Name: name + "@127.0.0.1", Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{n.ConfigFile(), filepath.Join(n.Dir, "vmq.acl")} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		writeText(t, file, strings.Split(string(text), "\n")...)
	}
	t.Cleanup(func() {
		if n.Kill(); t.Failed() {
			t.Logf("%s printed last:\n%s", n.Name, n.Tail())
		}
	})
	return n
}

// fileError matches the texts of Windows and Wine for a file operation that Unix would have allowed.
var fileError = regexp.MustCompile(`(?im)^.*(sharing violation|used by another process|access (is )?denied|invalid function|not implemented).*$`)

// expectNoFileErrors finds the failures that a node only logs.
func expectNoFileErrors(t *testing.T, n *clustertest.Node) {
	t.Helper()
	logs, _ := filepath.Glob(filepath.Join(n.Dir, "log", "console*.log"))
	if len(logs) == 0 {
		t.Errorf("%s has no log", n.Name)
	}
	for _, name := range logs {
		text, _ := os.ReadFile(name)
		for _, line := range fileError.FindAll(text, 3) {
			t.Errorf("%s has logged: %s", n.Name, line)
		}
	}
}
