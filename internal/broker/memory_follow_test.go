package broker

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// container has the files from which a broker reads its memory limit.
type container struct {
	dir        string
	lacksFiles atomic.Bool // the process has no free file descriptor
}

func (c *container) Open(name string) (fs.File, error) {
	if c.lacksFiles.Load() {
		return nil, syscall.EMFILE
	}
	return os.DirFS(c.dir).Open(name)
}

func (c *container) write(t *testing.T, name, text string) {
	path := filepath.Join(c.dir, name)
	os.MkdirAll(filepath.Dir(path), 0o700)
	writeFile(t, path+".new", text)
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}

func (c *container) setLimit(t *testing.T, mebibytes int) {
	c.write(t, "sys/fs/cgroup/memory.max", fmt.Sprintln(mebibytes<<20))
}

func TestBudgetFollowsTheMemoryLimit(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		root, logFile := &container{dir: t.TempDir()}, filepath.Join(t.TempDir(), "log")
		root.write(t, "proc/meminfo", "MemTotal: 16777216 kB\n")
		root.setLimit(t, 1000)
		serve := func(logs logging.Options, setting string) *Broker {
			cfg, err := config.Parse("test.conf", []byte(testConfig(t.TempDir())+setting), config.Options{})
			if err != nil {
				t.Fatal(err)
			}
			sys := chooseSystem(t)
			sys.Root = root
			return runBroker(t, newBroker(t, logs, Options{Config: cfg, System: sys}))
		}
		b := serve(logging.Options{Console: "file", ConsoleFile: logging.File{Path: logFile, Keep: 1}}, "")
		fixed := serve(logging.Options{}, "memory_budget = 300MB\n")
		expect := func(logged string, mebibytes int64) {
			t.Helper()
			poll.Until(t, "the log has "+logged, func() bool {
				text, _ := os.ReadFile(logFile)
				return strings.Contains(string(text), logged)
			})
			want := mebibytes << 20
			for name, got := range map[string]int64{
				"budget": b.budget.Bytes(), "incoming packets": 32 * b.budget.Incoming.Limit(), "link buffer": 8 * int64(b.port.BufferSize()),
				"retained messages": 8 * b.settings.routing.Load().MaxRetainedMemory, "sessions": 4 * b.quotas.Settings().SessionMemory,
			} {
				if got != want {
					t.Errorf("%s: the size is that for a budget of %d bytes, want %d", name, got, want)
				}
			}
		}
		root.setLimit(t, 250)
		expect(fmt.Sprintf("from=%d to=%d", 800<<20, 200<<20), 200)
		root.lacksFiles.Store(true)
		expect("could not read the memory limit", 200)
		root.setLimit(t, 500)
		root.lacksFiles.Store(false)
		expect(fmt.Sprintf("from=%d to=%d", 200<<20, 400<<20), 400)
		if got := fixed.budget.Bytes(); got != 300<<20 {
			t.Errorf("a budget that is set to 300MB has changed to %d bytes", got)
		}
	})
}
