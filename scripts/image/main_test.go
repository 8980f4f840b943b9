package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// archive is an OCI archive as an engine reads it.
type archive map[string][]byte

func read(t *testing.T, path string) archive {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	a := archive{}
	for r := tar.NewReader(f); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return a
		}
		if err == nil {
			a[h.Name], err = io.ReadAll(r)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// get reads the JSON that a descriptor leads to.
func (a archive) get(t *testing.T, d v1.Descriptor, v any) {
	t.Helper()
	if err := json.Unmarshal(a.blob(t, d), v); err != nil {
		t.Fatal(err)
	}
}

func (a archive) blob(t *testing.T, d v1.Descriptor) []byte {
	t.Helper()
	data, ok := a["blobs/sha256/"+d.Digest.Encoded()]
	if !ok || digest.FromBytes(data) != d.Digest || int64(len(data)) != d.Size {
		t.Fatalf("%s: %d bytes, want %d", d.Digest, len(data), d.Size)
	}
	return data
}

// platforms returns the manifests of the archive's only image.
func (a archive) platforms(t *testing.T) []v1.Descriptor {
	t.Helper()
	var index, all v1.Index
	if err := json.Unmarshal(a["index.json"], &index); err != nil || len(index.Manifests) != 1 {
		t.Fatalf("%v: %s", err, a["index.json"])
	}
	a.get(t, index.Manifests[0], &all)
	return all.Manifests
}

func TestArchive(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1000000000")
	dir := t.TempDir()
	for _, name := range []string{"amd64/broker", "amd64/mqadmin", "arm64/broker", "arm64/mqadmin"} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	out, again := filepath.Join(dir, "a.tar"), filepath.Join(dir, "b.tar")
	for _, path := range []string{out, again} {
		if err := run(dir, []string{"amd64", "arm64"}, "1.2.3", path); err != nil {
			t.Fatal(err)
		}
	}
	a, b := must(os.ReadFile(out)), must(os.ReadFile(again))
	if !bytes.Equal(a, b) {
		t.Error("two builds of the same programs differ")
	}
	archive := read(t, out)
	for i, arch := range []string{"amd64", "arm64"} {
		d := archive.platforms(t)[i]
		var m v1.Manifest
		archive.get(t, d, &m)
		var c config
		archive.get(t, m.Config, &c)
		if d.Platform.Architecture != arch || c.Architecture != arch || c.Config.User != "10000:10000" ||
			c.Config.StopSignal != "SIGTERM" || len(c.Config.Healthcheck.Test) == 0 {
			t.Errorf("%s: %+v", arch, c)
		}
		layer := must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(archive.blob(t, m.Layers[0]))))))
		if digest.FromBytes(layer) != c.RootFS.DiffIDs[0] {
			t.Error("the layer is not the one that the configuration names")
		}
		if !bytes.Contains(layer, []byte(arch+"/broker")) {
			t.Errorf("%s has another processor's program", arch)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// unpack lays the files of a layer out, with their owners.
func unpack(t *testing.T, layer []byte, root string) {
	t.Helper()
	for r := tar.NewReader(must(gzip.NewReader(bytes.NewReader(layer)))); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(root, h.Name)
		switch h.Typeflag {
		case tar.TypeDir:
			err = os.Mkdir(path, 0o755)
		case tar.TypeSymlink:
			err = os.Symlink(h.Linkname, path)
		default:
			err = os.WriteFile(path, must(io.ReadAll(r)), 0o644)
		}
		if err == nil {
			err = os.Lchown(path, h.Uid, h.Gid)
		}
		if err == nil && h.Typeflag != tar.TypeSymlink {
			err = os.Chmod(path, h.FileInfo().Mode())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// container runs a command in the image as an engine would: in namespaces of its own, with a
// root that nobody can write, and the volumes. Its first line goes to a shell outside of the root.
const container = `set -e
mount --bind "$ROOT" "$ROOT"
for volume in var/lib/mqadmin run/mqadmin $MOUNTS; do
	mkdir -p "$VOLUMES/$volume"
	chown --reference="$ROOT/$volume" "$VOLUMES/$volume"
	chmod --reference="$ROOT/$volume" "$VOLUMES/$volume"
	mount --bind "$VOLUMES/$volume" "$ROOT/$volume"
done
mount -t proc proc "$ROOT/proc"
[ -z "$HOSTS" ] || mount --bind "$HOSTS" "$ROOT/etc/hosts"
mount -o remount,bind,ro "$ROOT"
ip link set lo up
if [ -n "$ADDRESS" ]; then # a member of a cluster: wait for the engine's network, then for its word
	read -r _
	ip address add "$ADDRESS/24" dev eth0
	ip link set eth0 up
	read -r _ || true
fi
exec setpriv --no-new-privs chroot --userspec="${RUN_AS:-10000:10000}" --groups= "$ROOT" "$@"`

// installed is the image for this machine's processor, unpacked.
type installed struct {
	config
	root string
}

// install builds the image and unpacks it, or skips the test where that cannot be done.
func install(t *testing.T) installed {
	t.Helper()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("namespaces need root, on Linux")
	}
	for _, p := range []string{"unshare", "nsenter", "setpriv", "ip", "mosquitto_pub", "curl"} {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("%s is not installed", p)
		}
	}
	if out, err := exec.Command("unshare", "--mount", "--net", "true").CombinedOutput(); err != nil {
		t.Skipf("no namespaces here: %s", out)
	}
	dir := t.TempDir()
	programs, out := os.Getenv("PROGRAMS"), filepath.Join(dir, "image.tar")
	if programs == "" { // else what ../programs.sh has written
		programs = filepath.Join(dir, "programs")
		build := exec.Command("../programs.sh", programs, "1.2.3")
		build.Env = append(os.Environ(), "ARCHES="+runtime.GOARCH)
		if text, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
	}
	if err := run(programs, []string{runtime.GOARCH}, "1.2.3", out); err != nil {
		t.Fatal(err)
	}
	if info := must(os.Stat(out)); info.Size() > 40<<20 {
		t.Errorf("the image has %d bytes, more than 40 MB", info.Size())
	}
	a := read(t, out)
	var m v1.Manifest
	a.get(t, a.platforms(t)[0], &m)
	image := installed{root: filepath.Join(dir, "root")}
	a.get(t, m.Config, &image.config)
	if err := os.MkdirAll(image.root, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, d := range []string{dir, filepath.Dir(dir)} { // the container's user must reach its root
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	unpack(t, a.blob(t, m.Layers[0]), image.root)
	// An engine adds these. The hosts file stands in for DNS.
	err := errors.Join(os.Mkdir(filepath.Join(image.root, "proc"), 0o555), os.WriteFile(filepath.Join(image.root, "etc/hosts"), nil, 0o644),
		os.WriteFile(filepath.Join(image.root, "etc/nsswitch.conf"), []byte("hosts: files\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	return image
}

// command returns the command that runs the container with these volumes and variables.
func (i installed) command(ctx context.Context, volumes string, env ...string) *exec.Cmd {
	args := []string{"--mount", "--net", "--propagation", "private", "env", "-i", "ROOT=" + i.root, "VOLUMES=" + volumes}
	args = append(append(args, i.Config.Env...), env...)
	args = append(args, "PATH="+os.Getenv("PATH"), "sh", "-c", container, "sh")
	return exec.CommandContext(ctx, "unshare", slices.Concat(args, i.Config.Entrypoint, i.Config.Cmd)...)
}

// The image serves as any user with a read-only root, takes VerneMQ's variables, and SIGTERM stops
// it without taking it out of its cluster.
func TestSystemServes(t *testing.T) {
	image, volumes := install(t), t.TempDir()
	for range 2 { // the second time with what the first has left
		serve(t, image, volumes, image.Config.User)
	}
	left, err := filepath.Glob(filepath.Join(volumes, "var/lib/mqadmin/meta.left-*"))
	if err != nil || len(left) > 0 {
		t.Errorf("SIGTERM took the node out of its cluster: %v %v", left, err)
	}
	for _, other := range []string{"50001:0", "1234:1234"} { // as on OpenShift, and with "docker run --user"
		serve(t, image, t.TempDir(), other)
	}
}

// serve starts the container, uses it, and stops it.
func serve(t *testing.T, image installed, volumes, runAs string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := image.command(ctx, volumes, "RUN_AS="+runAs, "DOCKER_VERNEMQ_ACCEPT_EULA=yes", "DOCKER_VERNEMQ_USER_ann=sesame", "BROKER_MAX_INFLIGHT_MESSAGES=33")
	var printed output
	cmd.Stdout, cmd.Stderr = &printed, &printed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	defer func() { _ = cmd.Process.Kill() }()
	err := poll.Await(ctx, func() error {
		select {
		case err := <-ended:
			t.Fatalf("the container ended: %v\n%s", err, printed.text())
		default:
		}
		if !strings.Contains(printed.text(), clustertest.ServingLine) {
			return os.ErrNotExist
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, printed.text())
	}
	inside := func(name string, args ...string) clustertest.Result {
		pid := "--target=" + strconv.Itoa(cmd.Process.Pid)
		return clustertest.Run(ctx, "nsenter", append([]string{pid, "--mount", "--net", name}, args...)...)
	}
	if r := inside("mosquitto_pub", "-u", "ann", "-P", "sesame", "-q", "1", "-t", "a", "-m", "b"); r.Code != 0 {
		t.Errorf("publishing: %s\n%s", r.Stderr, printed.text())
	}
	if r := inside("mosquitto_pub", "-u", "ann", "-P", "wrong", "-q", "1", "-t", "a", "-m", "b"); r.Code == 0 {
		t.Error("a wrong password is taken")
	}
	health := inside("chroot", "--userspec="+runAs, "--groups=", image.root, "/usr/bin/mqadmin", "node", "ping")
	if health.Code != 0 {
		t.Errorf("the health check fails: %s", health.Stderr)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Errorf("SIGTERM: %v\n%s", err, printed.text())
	}
}

// output collects what a process prints.
type output struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.Write(b)
}

func (o *output) text() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}
