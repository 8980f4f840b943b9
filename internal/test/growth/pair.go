package growth

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// hangTime only ends a step that hangs.
const hangTime = 5 * time.Minute

// idleTime is the period of the nodes' most expensive periodic work, which is the sampling of groups.
const idleTime = 2 * time.Second

// pair is a cluster of two nodes with one collection.
type pair struct {
	bin, dir string
	size     int
	sites    []*site
	// idleCPU is the CPU time that the nodes use in idleTime without requests.
	idleCPU time.Duration
}

// site is a node with its half of the collection. All names in that half contain the name of the site, so a filter for one site matches
// on one node only.
type site struct {
	*pair
	name string
	node *clustertest.Node
	// clients are closed when the pair stops.
	clients []net.Conn
	// jobID is the ID of one of the site's jobs, if it has any.
	jobID string
}

func (p *pair) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, hangTime)
	defer cancel()
	settings := append(clustertest.PairSettings(), "delayed_publish = on", "max_dead_letters = 10000000", "max_bans = 1000000", "max_api_keys = 1000000",
		"http_modules = [rest_api,console]", "listener.http.default.http_module.rest_api.auth.mode = noauth",
		"listener.http.default.http_module.console.auth.mode = noauth")
	for _, name := range []string{"eu", "us"} {
		node, err := clustertest.New(clustertest.Config{Bin: p.bin, Dir: filepath.Join(p.dir, name), Name: name + "@127.0.0.1", Settings: settings})
		if err != nil {
			return err
		}
		p.sites = append(p.sites, &site{pair: p, name: name, node: node})
		if err := node.Start(ctx); err != nil {
			return err
		}
	}
	if err := p.sites[1].node.Join(ctx, p.sites[0].node); err != nil {
		return err
	}
	return p.sites[0].run(ctx, "cluster wait --members 2")
}

func (p *pair) stop() {
	for _, s := range p.sites {
		s.node.Kill()
		for _, c := range s.clients {
			_ = c.Close() // the node has ended
		}
	}
}

// readCPU returns the CPU time of the nodes.
func (p *pair) readCPU() (sum time.Duration, _ error) {
	for _, s := range p.sites {
		used, err := readCPUTime(s.node.PID())
		if err != nil {
			return 0, fmt.Errorf("reading the CPU time of %s: %w", s.node.Name, err)
		}
		sum += used
	}
	return sum, nil
}

// awaitRest waits for a few seconds at most, until the nodes have finished the work that a change has left.
func (p *pair) awaitRest(ctx context.Context) {
	const step, steps = 200 * time.Millisecond, 25
	for range steps {
		before, _ := p.readCPU() // the next row reports the error
		if !cadence.Sleep(ctx, step) {
			return
		}
		if after, _ := p.readCPU(); after-before < step/10 {
			return
		}
	}
}

// measureIdleCPU takes the lower of two measurements, because the first may include a compaction.
func (p *pair) measureIdleCPU(ctx context.Context) error {
	var readings [3]time.Duration
	for i := range readings {
		if i > 0 && !cadence.Sleep(ctx, idleTime) {
			return ctx.Err()
		}
		var err error
		if readings[i], err = p.readCPU(); err != nil {
			return err
		}
	}
	p.idleCPU = min(readings[1]-readings[0], readings[2]-readings[1])
	return nil
}

// readPeak returns the peak resident size of the larger node.
func (p *pair) readPeak() (peak int64) {
	for _, s := range p.sites {
		peak = max(peak, readPeak(s.node.PID()))
	}
	return peak
}

func (s *site) findOther() *site {
	if s == s.sites[0] {
		return s.sites[1]
	}
	return s.sites[0]
}

// expand replaces the placeholders in a command line or an address.
func (s *site) expand(text string) string {
	return strings.NewReplacer("{site}", s.name, "{node}", s.node.Name, "{dir}", s.dir, "{first}", s.nameItem(0), "{job}", s.jobID,
		"{tenth}", strconv.Itoa(s.size/10)).Replace(text)
}

func (s *site) splitLine(line string) []string {
	return append(strings.Fields(s.expand(line)), "--timeout", hangTime.String())
}

// run runs command lines that are not measured.
func (s *site) run(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if r := s.node.Admin(ctx, s.splitLine(line)...); r.Code != 0 {
			return fmt.Errorf("mqadmin %s: exit code %d: %.500s", line, r.Code, r.Stderr)
		}
	}
	return nil
}

// writeFile writes the file {dir}/{site}-NAME.
func (s *site) writeFile(name, text string) error {
	return os.WriteFile(filepath.Join(s.dir, s.name+"-"+name), []byte(text), 0o600)
}
