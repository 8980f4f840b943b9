package packages

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

var (
	useQemu     = flag.Bool("qemu", false, "run the packages on Debian machines under qemu")
	newPackages = flag.String("packages", "", "directory with the .deb packages to test under qemu; without it they are built")
	oldPackages = flag.String("old-packages", "", "directory with the .deb packages of the previous release; without it they are built from git")
)

// These variables tell the test, when it runs again inside the lab, where its machines' disks are.
const (
	debianVariable = "MQADMIN_TEST_DEBIAN"
	filesVariable  = "MQADMIN_TEST_FILES"
)

// patience only ends a test that hangs. Emulated machines are slow, and slower still on a busy host.
const patience = 20 * time.Minute

// enterLab reports whether this process is inside the lab: a network without a way out, on which it has the address
// 192.168.100.1. Outside, it prepares the disks and runs the test again inside.
func enterLab(t *testing.T) bool {
	t.Helper()
	if os.Getenv(debianVariable) != "" {
		run(t, nil, "sh", "-ec", `
			ip link add name switch type bridge
			ip address add 192.168.100.1/24 dev switch
			ip link set switch up`)
		return true
	}
	skipWithoutLab(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0], os.Args[1:]...)
	cmd.Args = append(cmd.Args, "-test.run="+choosePattern(t), "-test.testlogfile=")
	cmd.Env = append(os.Environ(), debianVariable+"="+installDebian(t), filesVariable+"="+packFiles(t))
	// All machines end with the first process of the namespace.
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
	return false
}

// choosePattern returns the pattern for this test alone, with the subtests that -run has selected.
func choosePattern(t *testing.T) string {
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	return "^" + t.Name() + "$/" + subtests
}

func skipWithoutLab(t *testing.T) {
	t.Helper()
	if !*useQemu {
		t.Skip("it boots machines for minutes: make soak runs it, with -qemu")
	}
	if os.Geteuid() != 0 || runtime.GOARCH != "amd64" {
		t.Skip("installing Debian needs root, on amd64")
	}
	need(t, "qemu-system-x86_64", "debootstrap", "apt-get", "systemctl", "mke2fs", "unshare", "ip")
	const probe = "ip link add name switch type bridge && ip tuntap add name port mode tap"
	if out, err := exec.Command("unshare", "--net", "sh", "-c", probe).CombinedOutput(); err != nil {
		t.Skipf("cannot create a private network: %s", out)
	}
}

// findCache returns the path under which later runs find something again.
func findCache(t *testing.T, name string) string {
	t.Helper()
	dir, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "mqadmin-test", name)
}

// installDebian returns the directory that debian.sh has filled. A change to that script starts a new one.
func installDebian(t *testing.T) string {
	t.Helper()
	script, err := os.ReadFile("debian.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir := findCache(t, fmt.Sprintf("debian-%.4x", sha256.Sum256(script)))
	if _, err := os.Stat(filepath.Join(dir, "disk")); err != nil {
		t.Log("installing Debian into", dir)
		run(t, nil, "./debian.sh", dir)
	}
	return dir
}

// packFiles returns the disk that every machine has as its working directory. It holds the packages in new/ and old/,
// and the configuration files of the two nodes.
func packFiles(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	run(t, []string{"DIR=" + dir, "NEW=" + buildNewPackages(t), "OLD=" + buildOldPackages(t)}, "sh", "-ec", `
		mkdir -p "$DIR/files/new" "$DIR/files/old"
		cp "$NEW"/*_amd64.deb "$NEW"/*_all.deb "$DIR/files/new"
		cp "$OLD"/*_amd64.deb "$OLD"/*_all.deb "$DIR/files/old"
		cp ../../internal/config/testdata/seed/node-*.conf "$DIR/files"
		mke2fs -q -t ext4 -d "$DIR/files" "$DIR/disk" 256M`)
	return filepath.Join(dir, "disk")
}

func buildNewPackages(t *testing.T) string {
	t.Helper()
	if *newPackages != "" {
		return *newPackages
	}
	dir := t.TempDir()
	run(t, []string{"ARCHES=amd64", "FORMATS=deb"}, "./build.sh", dir)
	return dir
}

// buildOldPackages builds the packages of the previous release with the scripts of that release.
func buildOldPackages(t *testing.T) string {
	t.Helper()
	if *oldPackages != "" {
		return *oldPackages
	}
	previous := listReleases(t)[0]
	dir := findCache(t, "packages-"+previous.commit)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if exec.Command("git", "cat-file", "-e", previous.commit).Run() != nil {
		t.Skipf("needs release %s: fetch the git history, or pass -old-packages", previous.number)
	}
	t.Logf("building the packages of %s into %s", previous.number, dir)
	env := []string{"ARCHES=amd64", "FORMATS=deb", "VERSION=" + previous.version, "COMMIT=" + previous.commit, "SOURCE=" + t.TempDir(), "DIR=" + dir}
	run(t, env, "sh", "-ec", `
		git -C ../.. archive "$COMMIT" | tar -x -C "$SOURCE"
		"$SOURCE/scripts/packages/build.sh" "$DIR.new"
		rm -rf "$DIR.new/programs"
		mv "$DIR.new" "$DIR"`)
	return dir
}

// await repeats check until it returns nil.
func await(t *testing.T, check func() error) {
	t.Helper()
	if err := poll.Within(patience, check); err != nil {
		t.Fatal(err)
	}
}
