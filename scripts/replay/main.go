// Command replay writes an overlay for "go test", with which a simulation has the same history in every run. DESIGN.md explains it.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/version"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// The overlay was tested with this release of Go on this platform.
const (
	knownRelease  = "go1.27"
	knownPlatform = "linux/amd64"
)

// errUnknownToolchain means that the tests have to run without replay.
var errUnknownToolchain = errors.New("seeds do not replay exactly with this toolchain")

func main() {
	goCommand := flag.String("go", "go", "the go command")
	output := flag.String("o", "bin/replay", "directory for overlay.json and the files that it names")
	patched := flag.String("patched", "", "directory with changed files of this module, which the overlay also applies")
	flag.Parse()
	if err := run(*goCommand, *output, *patched); err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

func run(goCommand, output, patched string) error {
	tools, err := findToolchain(goCommand)
	if err != nil {
		return err
	}
	files, err := buildOverlay(tools)
	if errors.Is(err, errUnknownToolchain) {
		fmt.Fprintf(os.Stderr, "replay: %v; the tests use Go's own scheduler\n", err)
		files = overlay{}
	} else if err != nil {
		return err
	}
	if patched != "" {
		if err := files.addTree(os.DirFS(patched), filepath.Dir(tools.GOMOD)); err != nil {
			return fmt.Errorf("reading %s: %w", patched, err)
		}
	}
	return files.write(output)
}

// toolchain is a part of the output of "go env -json".
type toolchain struct{ GOVERSION, GOOS, GOARCH, GOROOT, GOMOD, GOMODCACHE string }

func findToolchain(goCommand string) (tools toolchain, err error) {
	out, err := exec.Command(goCommand, "env", "-json").Output()
	if err != nil {
		return tools, fmt.Errorf("running %s env: %w", goCommand, err)
	}
	err = json.Unmarshal(out, &tools)
	return tools, err
}

func (t toolchain) checkKnown() error {
	if platform := t.GOOS + "/" + t.GOARCH; version.Lang(t.GOVERSION) != knownRelease || platform != knownPlatform {
		return fmt.Errorf("%w: it is %s on %s, and not %s on %s", errUnknownToolchain, t.GOVERSION, platform, knownRelease, knownPlatform)
	}
	if strings.HasPrefix(t.GOROOT, t.GOMODCACHE+string(filepath.Separator)) {
		return fmt.Errorf("%w: Go allows no overlay in the module cache, so install %s in another directory", errUnknownToolchain, knownRelease)
	}
	return nil
}

// overlay has the new content of files, by their absolute paths.
type overlay map[string]string

func (o overlay) addTree(tree fs.FS, root string) error {
	return fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(tree, path)
		o[filepath.Join(root, path)] = string(text)
		return err
	})
}

func (o overlay) write(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	index := struct{ Replace map[string]string }{map[string]string{}}
	for path, text := range o {
		// With the suffix .go, the pattern ./... would take the directory for a package.
		index.Replace[path] = filepath.Join(dir, fmt.Sprintf("%s-%08x.txt", filepath.Base(path), crc32.ChecksumIEEE([]byte(path))))
		if err := os.WriteFile(index.Replace[path], []byte(text), 0o644); err != nil {
			return err
		}
	}
	encoded, err := json.Marshal(index)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "overlay.json"), encoded, 0o644)
}
