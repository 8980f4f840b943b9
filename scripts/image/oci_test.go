package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/go-digest"
)

// Docker's classic image store reads only manifest.json, and has one processor for each tag.
func TestArchiveForClassicStore(t *testing.T) {
	img := newImage("1.2.3", time.Unix(0, 0))
	for _, arch := range []string{"amd64", "arm64"} {
		if err := img.add(arch, nil); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "image.tar")
	f := must(os.Create(path))
	if err := errors.Join(img.write(f), f.Close()); err != nil {
		t.Fatal(err)
	}
	files := read(t, path)
	var manifest []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := json.Unmarshal(files["manifest.json"], &manifest); err != nil {
		t.Fatalf("manifest.json: %v", err)
	}
	tags := map[string]string{}
	for _, m := range manifest {
		var c config
		if err := json.Unmarshal(files[m.Config], &c); err != nil || len(m.Layers) != len(c.RootFS.DiffIDs) {
			t.Fatalf("%+v: %v", m, err)
		}
		for i, name := range m.Layers {
			if layer := must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(files[name]))))); digest.FromBytes(layer) != c.RootFS.DiffIDs[i] {
				t.Errorf("%s is not the layer that the configuration names", name)
			}
		}
		for _, name := range m.RepoTags {
			tags[name] += c.Architecture
		}
	}
	if diff := cmp.Diff(map[string]string{"mqadmin:latest": "amd64", "mqadmin:latest-amd64": "amd64", "mqadmin:latest-arm64": "arm64"}, tags); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
