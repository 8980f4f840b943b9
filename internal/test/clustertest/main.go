package clustertest

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// envBin names the directory with the built programs. scripts/test.sh sets it, so that all packages
// share one build. A test that executes itself in namespaces inherits it.
const envBin = "MQADMIN_CLUSTERTEST_BIN"

// Bin is the directory with the programs under test. Go repeats the former result of a test
// while the files that the test has read are the same. The programs are built by another
// process, so Bin reads the directories of their sources.
func Bin() string {
	readSources()
	return os.Getenv(envBin)
}

func readSources() {
	root, err := os.Getwd()
	for err == nil && !isModule(root) && filepath.Dir(root) != root {
		root = filepath.Dir(root)
	}
	for _, dir := range []string{"api", "cmd", "internal"} {
		_ = filepath.WalkDir(filepath.Join(root, dir), func(_ string, d fs.DirEntry, _ error) error { // outside a checkout there are none
			if d != nil && d.Name() == "testdata" {
				return fs.SkipDir
			}
			return nil
		})
	}
}

func isModule(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}

// Main builds the programs, with the race detector if the test has it, runs
// the tests and returns the exit code for TestMain. A race that one of the
// programs reported fails the run.
func Main(m machine.Tests) int {
	if runtime.GOOS == "windows" {
		fmt.Println("skipped: these tests control brokers with the signals of Unix")
		return 0
	}
	m = machine.Isolate(m)
	if os.Getenv(envBin) != "" {
		return m.Run()
	}
	dir, err := os.MkdirTemp("", "mqadmin-bin-*")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	err = Build(context.Background(), dir, "-tags=grpcnotrace,testdisk", fmt.Sprint("-race=", RaceEnabled))
	// Races in the programs are reported into files, because most of them are
	// killed; and they need not wait a second at their end.
	races := filepath.Join(dir, "race")
	for name, value := range map[string]string{envBin: dir, "GORACE": "atexit_sleep_ms=0 log_path=" + races} {
		if err == nil {
			err = os.Setenv(name, value)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	reports, _ := filepath.Glob(races + ".*")
	for _, path := range reports {
		text, _ := os.ReadFile(path)
		fmt.Fprintf(os.Stderr, "a data race in one of the programs:\n%s\n", text)
		code = 1
	}
	return code
}
