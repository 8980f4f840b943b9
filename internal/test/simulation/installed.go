package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

// This file sets a simulated cluster up as package installation describes it.

// machineLine matches the lines of a configuration file that name addresses, files or directories, which the simulation replaces.
var machineLine = regexp.MustCompile(`(?m)^(nodename|listener\.|admin\.|cluster\.seeds|distributed_cookie|(data|run|log)_dir|include ).*$`)

// InstalledFiles returns the configuration files that "broker init" writes, with that of the witness last. It uses the real disk, so
// it must be called outside the bubble.
func InstalledFiles(t *testing.T, dataNodes int, hasWitness bool) (files [][]byte) {
	t.Helper()
	var hosts []setup.Host
	for i := range dataNodes + 1 {
		hosts = append(hosts, setup.Host(fmt.Sprint("127.0.0.", i+1)))
	}
	var witness setup.Host
	if hasWitness {
		witness = hosts[dataNodes]
	} else {
		hosts = hosts[:dataNodes]
	}
	dir, err := installation.WriteFiles(t.TempDir(), hosts[:dataNodes], witness)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		text, err := os.ReadFile(dir.Path(string(h), setup.ConfFile))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, machineLine.ReplaceAll(text, nil))
	}
	return files
}

// startTogether starts all nodes at once, as "broker deploy" does, and waits until they have formed their cluster.
func (c *Cluster) startTogether() {
	c.T.Helper()
	var starts sync.WaitGroup
	errs := make([]error, c.o.Nodes)
	for i := range errs {
		starts.Go(func() { errs[i] = c.Nodes[i].Start() })
	}
	starts.Wait()
	if err := errors.Join(errs...); err != nil {
		c.T.Fatalf("starting the nodes: %v\n%s", err, c.History.About(200))
	}
	c.AwaitSettled()
}

// Run runs a line of mqadmin on the node's host.
func (n *Node) Run(command installation.Command) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var output lockedBuilder
	code := cli.Run(ctx, append([]string{"mqadmin"}, command.Args...), cli.System{
		In: strings.NewReader(command.Input), Out: &output, Err: &output, Getenv: func(string) string { return "" }, Dial: n.DialAdmin,
		OmitsCompletion: true,
	})
	line := strings.Join(command.Args, " ")
	n.c.History.Add(n.Name, "mqadmin %s: exit code %d", line, code)
	if code != 0 {
		return fmt.Errorf("mqadmin %s on %s: %s", line, n.Name, output.text.String())
	}
	return nil
}

// lockedBuilder collects both output streams of a command, which may report its progress from another goroutine.
type lockedBuilder struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuilder) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}
