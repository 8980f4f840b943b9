package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/google/pprof/profile"

	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// stage is work that only one goroutine of a node can do at a time. Its share of the CPU time limits the number of cores
// that the node can use.
type stage struct {
	name     string
	mark     string // how its samples are recognized, for the error message
	contains func(*profile.Sample) bool
}

const committerFunction = "github.com/mqadmin/mqadmin/internal/storage/msgstore.(*instance).run"

// A transaction that the committer runs belongs to both stages.
var (
	lockStage = &stage{"lock", "the label " + txn.ProfileLabel, func(s *profile.Sample) bool {
		return len(s.Label[txn.ProfileLabel]) > 0
	}}
	committerStage = &stage{"committer", "the function " + committerFunction, func(s *profile.Sample) bool {
		return slices.ContainsFunc(s.Location, func(l *profile.Location) bool {
			return slices.ContainsFunc(l.Line, func(line profile.Line) bool { return line.Function.Name == committerFunction })
		})
	}}
)

// saveProfile records the node's CPU profile in a file.
func saveProfile(ctx context.Context, n *clustertest.Node, d time.Duration, file string) error {
	if r := n.Admin(ctx, "node", "profile", "cpu", "--for", d.String(), "file="+file); r.Code != 0 {
		return fmt.Errorf("profiling %s: %s", n.Name, r.Stderr)
	}
	return nil
}

// readBusiest returns the profile with the most samples.
func readBusiest(files []string) (busiest *profile.Profile, err error) {
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		p, err := profile.ParseData(data)
		if err != nil {
			return nil, fmt.Errorf("reading %s: %w", file, err)
		}
		if busiest == nil || countSamples(p, anySample) > countSamples(busiest, anySample) {
			busiest = p
		}
	}
	return busiest, nil
}

func anySample(*profile.Sample) bool { return true }

func countSamples(p *profile.Profile, matches func(*profile.Sample) bool) (sum int64) {
	for _, s := range p.Sample {
		if matches(s) {
			sum += s.Value[0]
		}
	}
	return sum
}

// measureShare returns the stage's share of a profile in which it must occur.
func (s *stage) measureShare(p *profile.Profile) (float64, error) {
	own, all := countSamples(p, s.contains), countSamples(p, anySample)
	if own == 0 {
		return 0, fmt.Errorf("share of the %s: none of %d samples has %s; it was renamed, or the run was too short", s.name, all, s.mark)
	}
	return float64(own) / float64(all), nil
}
