// Package growth is the benchmark behind "make bench-growth". It runs each listing and bulk command, its REST route and its console page on
// a pair of real nodes, first with a small collection and then with ten times as much. docs/internals/growth.md describes the method.
package growth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"text/tabwriter"
	"time"
)

const (
	// factor is the ratio of the two sizes.
	factor = 10
	// maxGrowth is the largest allowed ratio of the two CPU times.
	maxGrowth = 15
	// maxSteppedGrowth replaces it for an operation whose cost for one item rises once between the sizes. A quadratic one approaches 100.
	maxSteppedGrowth = 40
	// maxConstantGrowth replaces it for an operation of the kind isConstant, and leaves room for noise.
	maxConstantGrowth = 4
	// leastCPU replaces a smaller time in that ratio. One garbage collection or one round of periodic work would outweigh such a time.
	leastCPU = 10 * time.Millisecond
	// A row that changes nothing counts with the mean of up to maxRuns runs, and is repeated until they have taken repeatedCPU. The fastest
	// run would be one without a garbage collection, which only the smaller size has.
	maxRuns     = 10
	repeatedCPU = 200 * time.Millisecond
	// maxTries is the number of measurements in a row that must exceed the limit. One compaction can double the time of a row, but
	// a cost that grows too fast exceeds the limit each time.
	maxTries = 3
)

var errTooSteep = errors.New("the cost grows too fast")

// Options select the programs and the rows.
type Options struct {
	// Bin is the directory with broker and mqadmin.
	Bin string
	// Rows selects rows by their names.
	Rows *regexp.Regexp
	// Scale multiplies both sizes.
	Scale float64
}

// row is one operation through one interface.
type row struct {
	collection string
	via        via
	operation
}

func (r row) String() string {
	if r.via == viaConsole {
		return fmt.Sprintf("%s %s %s", r.collection, r.via, r.page)
	}
	return fmt.Sprintf("%s %s %s", r.collection, r.via, r.line)
}

// cost is the result of one row at one size.
type cost struct {
	cpu time.Duration
	// nodePeak is the largest resident size of a node, and commandPeak that of mqadmin.
	nodePeak, commandPeak int64
	output                int64
	err                   error
}

// result has a row at both sizes.
type result struct {
	row
	small, large cost
}

func (r result) measureGrowth() float64 {
	return float64(r.large.cpu) / float64(max(r.small.cpu, leastCPU))
}

// check returns the reason why a row fails the benchmark, or nil.
func (r result) check() error {
	limit := maxGrowth
	if r.outgrowsMemory {
		limit = maxSteppedGrowth
	}
	if r.kind == isConstant {
		limit = maxConstantGrowth
	}
	switch err := cmp.Or(r.small.err, r.large.err); {
	case err != nil:
		return err
	case r.kind == listsAll && r.via != viaConsole && r.large.output < factor/2*r.small.output:
		return errors.New("the output has not grown with the collection, so the row does not list it")
	case (r.kind == summarizes || r.kind == isConstant) && r.via != viaREST && r.large.output > 3*r.small.output:
		return errors.New("the output grows with the collection, although it is a summary")
	case r.measureGrowth() > float64(limit):
		return fmt.Errorf("%w: %d times the data takes %.0f times the CPU time; the limit is %d", errTooSteep, factor, r.measureGrowth(), limit)
	}
	return nil
}

// listRows returns the selected rows of a collection, in the order in which they must run.
func (c collection) listRows(selected *regexp.Regexp) (rows []row) {
	if idle := (row{collection: c.name, via: viaNothing}); selected.MatchString(idle.String()) {
		rows = append(rows, idle)
	}
	for _, op := range c.operations {
		for _, via := range op.listInterfaces() {
			if r := (row{c.name, via, op}); selected.MatchString(r.String()) {
				rows = append(rows, r)
			}
		}
	}
	return rows
}

// Run measures the selected rows, and writes a table with the worst first. It returns an error if any row fails.
func Run(ctx context.Context, o Options, out, progress io.Writer) error {
	var results []result
	for _, c := range listCollections() {
		rows := c.listRows(o.Rows)
		for try := 1; len(rows) > 0; try++ {
			measured, err := c.compareSizes(ctx, o, rows, progress)
			if err != nil {
				return err
			}
			rows = nil
			for _, r := range measured {
				if err := r.check(); errors.Is(err, errTooSteep) && try < maxTries {
					fmt.Fprintf(progress, "measuring again: %s: %v\n", r.row, err)
					rows = append(rows, r.row)
				} else {
					results = append(results, r)
				}
			}
		}
	}
	if len(results) == 0 {
		return fmt.Errorf("no row matches %q", o.Rows)
	}
	return report(out, results)
}

// compareSizes measures rows at both sizes. It leaves out those without a REST route.
func (c collection) compareSizes(ctx context.Context, o Options, rows []row, progress io.Writer) (results []result, err error) {
	var costs [2][]cost
	for i, size := range []int{o.scale(c.size), factor * o.scale(c.size)} {
		fmt.Fprintf(progress, "measuring %s with %d %s\n", c.name, size, c.unit)
		if costs[i], err = c.measure(ctx, o.Bin, size, rows); err != nil {
			return nil, fmt.Errorf("preparing %s with %d %s: %w", c.name, size, c.unit, err)
		}
	}
	for i, r := range rows {
		if !errors.Is(costs[0][i].err, errNoRoute) {
			results = append(results, result{r, costs[0][i], costs[1][i]})
		}
	}
	return results, nil
}

func (o Options) scale(size int) int { return max(int(float64(size)*o.Scale), 1) }

// measure starts a pair, fills it, and returns the cost of each row.
func (c collection) measure(ctx context.Context, bin string, size int, rows []row) (costs []cost, _ error) {
	dir, err := os.MkdirTemp("", "growth")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	p := &pair{bin: bin, dir: dir, size: size}
	defer p.stop()
	if err := p.start(ctx); err != nil {
		return nil, err
	}
	for _, s := range p.sites {
		if err := c.fill(ctx, s); err != nil {
			return nil, err
		}
	}
	p.awaitRest(ctx)
	if err := p.measureIdleCPU(ctx); err != nil {
		return nil, err
	}
	for _, r := range rows {
		costs = append(costs, p.measureRow(ctx, r))
	}
	return costs, ctx.Err()
}

func (p *pair) measureRow(ctx context.Context, r row) cost {
	c := p.runRow(ctx, r)
	if r.kind == changes {
		p.awaitRest(ctx)
		return c
	}
	runs := 1
	for ; runs < maxRuns && c.cpu < repeatedCPU && c.err == nil; runs++ {
		next := p.runRow(ctx, r)
		c.cpu, c.err = c.cpu+next.cpu, next.err
		c.nodePeak, c.commandPeak = max(c.nodePeak, next.nodePeak), max(c.commandPeak, next.commandPeak)
	}
	c.cpu /= time.Duration(runs)
	return c
}

func report(out io.Writer, results []result) error {
	slices.SortStableFunc(results, func(a, b result) int { return cmp.Compare(b.measureGrowth(), a.measureGrowth()) })
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "growth\tCPU ms\t10×\tnode MB\t10×\tmqadmin MB\t10×\toutput KB\t10×\t  row")
	var failures []error
	for _, r := range results {
		a, b := r.small, r.large
		fmt.Fprintf(table, "%.1f\t%d\t%d\t%d\t%d\t%d\t%d\t%.1f\t%.1f\t  %s\n", r.measureGrowth(), a.cpu.Milliseconds(), b.cpu.Milliseconds(),
			a.nodePeak>>20, b.nodePeak>>20, a.commandPeak>>20, b.commandPeak>>20, float64(a.output)/1024, float64(b.output)/1024, r.row)
		if err := r.check(); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", r.row, err))
		}
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d of %d rows have failed\n", len(failures), len(results))
	return errors.Join(failures...)
}
