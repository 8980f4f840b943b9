package deploy

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// top is the root of the repository.
const top = "../../"

var (
	givenArchive    = flag.String("image", "", "`archive` of make image; without it, one is built")
	givenOldArchive = flag.String("old-image", "", "`archive` of release "+peer.PreviousRelease+"; without it, one is built from git")
)

func findArchive(t *testing.T) string {
	if *givenArchive != "" {
		return *givenArchive
	}
	return buildArchive(t, top, strings.TrimSpace(run(t, top+"scripts/version.sh")))
}

// findOldArchive returns the image of the previous release, as the scripts of that release build it.
func findOldArchive(t *testing.T) string {
	if *givenOldArchive != "" {
		return *givenOldArchive
	}
	commit, source := findPreviousCommit(t), t.TempDir()
	packed := filepath.Join(source, "source.tar")
	if r := clustertest.Run(t.Context(), "git", "-C", top, "archive", "--output="+packed, commit); r.Code != 0 {
		t.Skipf("needs the commit %s in the git history: %s", commit, r.Stderr)
	}
	run(t, "tar", "-xf", packed, "-C", source)
	return buildArchive(t, source, peer.PreviousRelease)
}

// findMatch returns the first group of a pattern in a file.
func findMatch(t *testing.T, pattern *regexp.Regexp, file string) string {
	t.Helper()
	match := pattern.FindStringSubmatch(readFile(t, file))
	if match == nil {
		t.Fatalf("%s has nothing that matches %s", file, pattern)
	}
	return match[1]
}

// buildArchive takes the steps of make image, for this machine's architecture only.
func buildArchive(t *testing.T, source, version string) string {
	dir := t.TempDir()
	archive := filepath.Join(dir, "mqadmin.oci.tar")
	run(t, "env", "ARCHES="+runtime.GOARCH, filepath.Join(source, "scripts/programs.sh"), dir, version)
	run(t, "go", "-C", filepath.Join(source, "scripts/image"), "run", ".", "-programs", dir, "-arches", runtime.GOARCH, "-version", version, "-o", archive)
	return archive
}

// loadImage loads an archive under a new name, which it returns. The machine's own mqadmin:latest stays as it is.
func loadImage(t *testing.T, archive string) string {
	name, file := newUniqueName(), filepath.Join(t.TempDir(), "renamed.tar")
	renamed, err := renameImage(strings.NewReader(readFile(t, archive)), name)
	if err := errors.Join(err, os.WriteFile(file, renamed, 0o600)); err != nil {
		t.Fatal(err)
	}
	loaded := run(t, "docker", "load", "-i", file)
	t.Cleanup(func() {
		tags := regexp.MustCompile(name+`:\S+`).FindAllString(loaded, -1)
		if r := clustertest.Run(context.Background(), "docker", append([]string{"image", "rm"}, tags...)...); r.Code != 0 {
			t.Errorf("removing the image: %s", r.Stderr)
		}
	})
	return name + ":latest"
}

func renameImage(archive io.Reader, name string) ([]byte, error) {
	var renamed bytes.Buffer
	r, w := tar.NewReader(archive), tar.NewWriter(&renamed)
	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			err = w.Close()
			return renamed.Bytes(), err
		} else if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(r)
		if header.Name == "manifest.json" || header.Name == "index.json" {
			data = bytes.ReplaceAll(data, []byte("mqadmin:"), []byte(name+":"))
		}
		header.Size = int64(len(data))
		if err := errors.Join(err, w.WriteHeader(header)); err != nil {
			return nil, err
		}
		if _, err := w.Write(data); err != nil {
			return nil, err
		}
	}
}
