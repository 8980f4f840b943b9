// Package packages tests the .deb and .rpm packages as people use them.
package packages

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// need skips a test where one of its programs is missing.
func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("%s is not installed", p)
		}
	}
}

// run runs a command that must succeed, and returns what it printed.
func run(t *testing.T, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

var life = flag.Bool("life", false, "install, upgrade, remove and purge the packages")

// Packages serve after their installation, and keep edited files and queued messages when they are
// upgraded or removed. Debian's leave nothing when they are purged.
func TestSystemLife(t *testing.T) {
	if !*life {
		t.Skip("it builds and installs packages for minutes: make soak runs it, with -life")
	}
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("installing needs root, on Linux")
	}
	need(t, "dpkg", "unshare", "findmnt", "/lib/systemd/systemd", "mosquitto_pub")
	if out, err := exec.Command("unshare", "--mount", "--net", "--cgroup", "true").CombinedOutput(); err != nil {
		t.Skipf("no namespaces here: %s", out)
	}
	if out, _ := exec.Command("findmnt", "-t", "cgroup2").Output(); len(out) == 0 {
		t.Skip("systemd needs control groups (cgroup2), which are not mounted here")
	}
	dir := t.TempDir()
	former, latest := filepath.Join(dir, "former"), filepath.Join(dir, "latest")
	here := "ARCHES=" + runtime.GOARCH
	run(t, []string{here, "FORMATS=deb rpm", "VERSION=0.1.0-dev.1"}, "./build.sh", former)
	run(t, []string{here, "FORMATS=deb rpm", "VERSION=0.5.0-dev.2", "PROGRAMS=" + filepath.Join(former, "programs")}, "./build.sh", latest)
	packed := func(dir, pattern string) string {
		found, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %v %v", pattern, found, err)
		}
		return found[0]
	}
	live := func(t *testing.T, script string, packages map[string]string) {
		var names []string
		for name, path := range packages {
			names = append(names, filepath.Join(dir, name))
			if err := os.Rename(path, filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
		t.Log(run(t, nil, "./machine.sh", append([]string{script}, names...)...))
	}
	t.Run("deb", func(t *testing.T) {
		live(t, "life.sh", map[string]string{
			"old.deb": packed(former, "mqadmin_*.deb"), "new.deb": packed(latest, "mqadmin_*.deb"), "vernemq.deb": packed(latest, "mqadmin-vernemq_*.deb"),
			"tools.deb": packed(former, "mqadmin-tools_*.deb"),
		})
	})
	t.Run("rpm", func(t *testing.T) {
		need(t, "rpm")
		live(t, "life_rpm.sh", map[string]string{
			"old.rpm": packed(former, "mqadmin-0*.rpm"), "new.rpm": packed(latest, "mqadmin-0*.rpm"), "tools.rpm": packed(former, "mqadmin-tools-0*.rpm"),
		})
	})
}

// systemd knows every line of the unit, and finds little that the service could do beyond its work.
func TestSystemUnit(t *testing.T) {
	need(t, "systemd-analyze")
	unit, err := os.ReadFile("files/mqadmin.service")
	if err != nil {
		t.Fatal(err)
	}
	// The programs need not be installed here.
	path := filepath.Join(t.TempDir(), "mqadmin.service")
	text := strings.ReplaceAll(string(unit), "/usr/bin/broker", "/bin/true")
	text = strings.ReplaceAll(text, "Documentation=", "#")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if out := run(t, nil, "systemd-analyze", "verify", "--man=no", path); strings.Contains(out, "mqadmin.service") {
		t.Error(out)
	}
	out := run(t, nil, "systemd-analyze", "security", "--offline=yes", "--threshold=20", path) // 2.0 of 10
	t.Log(out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:])
}
