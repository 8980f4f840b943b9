package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// RatiosName selects Ratios among the scenarios; GrowthName does, too.
const RatiosName = "growth ratios"

// MaxRatio is the highest cost of ten times as much that counts as proportional.
const MaxRatio = 12

// Ratio compares the CPU time of the broker for a size and for ten times that.
type Ratio struct {
	What        string
	Size        int
	Usual, More float64 // seconds
}

// Value is the cost of ten times the size, where that of the size is 1.
func (r Ratio) Value() float64 { return r.More / r.Usual }

// subject is a kind of data that a broker can have much of.
type subject struct {
	what string
	size int
	// steps says how often the size is multiplied by ten.
	steps int
	// prepare runs before the measurement, run is measured.
	prepare, run func(ctx context.Context, n *clustertest.Node, size int) error
}

func subjects() []subject {
	nothing := func(context.Context, *clustertest.Node, int) error { return nil }
	return []subject{
		{"subscriptions of one durable session, one by one", 1000, 1, nothing, subscribeOneByOne},
		{"retained messages, stored and sent to a subscriber", 1000, 1, nothing, retainMany},
		{"messages queued for a client that returns", 2000, 1, nothing, queueMany},
		{"durable sessions that connect twice", 300, 1, nothing, connectTwice},
		{"members of a shared group, 100 messages for each", 50, 2, nothing, fillGroup},
		{"routes, listed", 10_000, 1, makeRoutes, listRoutes},
	}
}

// Ratios measures each subject in several rounds, the sizes in turns, and returns the medians. shrink
// divides the sizes.
func Ratios(ctx context.Context, bin, dir string, rounds, shrink int, out io.Writer) ([]Ratio, error) {
	var rows []Ratio
	for _, s := range subjects() {
		s.size /= shrink
		steps, err := s.measureSteps(ctx, bin, dir, rounds)
		if err != nil {
			return rows, fmt.Errorf("%s: %w", s.what, err)
		}
		for _, all := range steps {
			slices.SortFunc(all, func(a, b Ratio) int { return cmp.Compare(a.Value(), b.Value()) })
			r := all[len(all)/2]
			rows = append(rows, r)
			fmt.Fprintf(out, "%-52s %6d: %6.2f s  %7d: %6.2f s  %5.1f ×\n", r.What, r.Size, r.Usual, 10*r.Size, r.More, r.Value())
		}
	}
	return rows, nil
}

// measureSteps returns the ratios of all rounds for each step from one size to the next.
func (s *subject) measureSteps(ctx context.Context, bin, dir string, rounds int) ([][]Ratio, error) {
	steps := make([][]Ratio, s.steps)
	for range rounds {
		size := s.size
		usual, err := s.measure(ctx, bin, dir, size)
		if err != nil {
			return nil, err
		}
		for i := range steps {
			more, err := s.measure(ctx, bin, dir, 10*size)
			if err != nil {
				return nil, err
			}
			steps[i] = append(steps[i], Ratio{What: s.what, Size: size, Usual: usual, More: more})
			size, usual = 10*size, more
		}
	}
	return steps, nil
}

// measure returns the CPU time that a new broker needs for so much.
func (s *subject) measure(ctx context.Context, bin, dir string, size int) (seconds float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, growthTime)
	defer cancel()
	if dir, err = os.MkdirTemp(dir, "ratio-"); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	n, err := clustertest.New(clustertest.Config{
		Bin: bin, Dir: dir, Name: "ratio@127.0.0.1", Settings: []string{"max_offline_messages = -1", "max_online_messages = -1"},
	})
	if err != nil {
		return 0, err
	}
	defer n.Kill()
	if err := n.Start(ctx); err != nil {
		return 0, err
	}
	if err := s.prepare(ctx, n, size); err != nil {
		return 0, err
	}
	before, err := cpuSeconds(n.PID())
	if err != nil {
		return 0, err
	}
	if err := s.run(ctx, n, size); err != nil {
		return 0, err
	}
	after, err := cpuSeconds(n.PID())
	return after - before, err
}

func ratioLogin(n *clustertest.Node, id string, persistent bool) login {
	return login{Address: n.MQTT, Version: packet.V311, ID: id, Durable: persistent}
}

// subscribeOneByOne subscribes to filters in SUBSCRIBEs of one filter, fifty under way.
func subscribeOneByOne(ctx context.Context, n *clustertest.Node, size int) error {
	c, err := dial(ctx, ratioLogin(n, "subscriber", true))
	if err != nil {
		return err
	}
	defer c.Abort()
	const underWay = 50
	for from := 0; from < size; from += underWay {
		if err := c.subscribeEach(1, min(underWay, size-from), func(i int) string { return fmt.Sprint("ratio/", from+i) }); err != nil {
			return err
		}
	}
	return nil
}

// publishMany publishes messages of QoS 1, fifty under way.
func (c *connection) publishMany(count int, retain bool, topic func(i int) string) error {
	const underWay = 50
	for from := 0; from < count; from += underWay {
		var b []byte
		to := min(from+underWay, count)
		for i := from; i < to; i++ {
			b = packet.Append(b, c.Version, &packet.Publish{Topic: topic(i), Payload: make([]byte, Payload), QoS: 1, PacketID: uint16(i-from) + 1, Retain: retain})
		}
		if _, err := c.Write(b); err != nil {
			return err
		}
		for range to - from {
			if _, err := c.Expect(packet.TypePuback); err != nil {
				return err
			}
		}
	}
	return nil
}

// receiveMany receives messages and acknowledges each.
func (c *connection) receiveMany(count int) error {
	for range count {
		_, pid, err := c.message()
		if err != nil {
			return err
		}
		if pid == 0 {
			continue
		}
		if _, err := c.Write(loadgen.AppendAck(nil, packet.TypePuback, pid)); err != nil {
			return err
		}
	}
	return nil
}

func retainMany(ctx context.Context, n *clustertest.Node, size int) error {
	p, err := dial(ctx, ratioLogin(n, "publisher", false))
	if err != nil {
		return err
	}
	defer p.Abort()
	if err := p.publishMany(size, true, func(i int) string { return fmt.Sprint("ratio/", i) }); err != nil {
		return err
	}
	l := ratioLogin(n, "subscriber", false)
	l.Filter, l.QoS = "ratio/#", 1
	s, err := dial(ctx, l)
	if err != nil {
		return err
	}
	defer s.Abort()
	return s.receiveMany(size)
}

func queueMany(ctx context.Context, n *clustertest.Node, size int) error {
	l := ratioLogin(n, "subscriber", true)
	l.Filter, l.QoS = "ratio", 1
	s, err := dial(ctx, l)
	if err != nil {
		return err
	}
	s.Abort()
	p, err := dial(ctx, ratioLogin(n, "publisher", false))
	if err != nil {
		return err
	}
	defer p.Abort()
	if err := p.publishMany(size, false, func(int) string { return "ratio" }); err != nil {
		return err
	}
	l.Filter = ""
	if s, err = dial(ctx, l); err != nil {
		return err
	}
	defer s.Abort()
	return s.receiveMany(size)
}

func connectTwice(ctx context.Context, n *clustertest.Node, size int) error {
	for range 2 {
		err := parallel(ctx, 16, size, func(i int) error {
			l := ratioLogin(n, fmt.Sprint("session-", i), true)
			l.Filter, l.QoS = fmt.Sprint("ratio/", i), 1
			c, err := dial(ctx, l)
			if err == nil {
				c.Abort()
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// groupBurst is the number of messages that fillGroup publishes at a time. The messages of a burst for the same member share one
// write, so a burst that is not well below the smallest group would make that group cheaper for each message than the others.
const groupBurst = 10

// fillGroup lets members join a shared group, and publishes a hundred messages for each.
func fillGroup(ctx context.Context, n *clustertest.Node, size int) error {
	members := make([]*connection, size)
	var received atomic.Int64 // bytes
	defer func() {
		for _, c := range members {
			if c != nil {
				c.Abort()
			}
		}
	}()
	err := parallel(ctx, 16, size, func(i int) error {
		l := ratioLogin(n, fmt.Sprint("member-", i), false)
		l.Filter = "$share/ratio/t"
		c, err := dial(ctx, l)
		if err != nil {
			return err
		}
		members[i] = c
		go func() { // ends with the connection
			b := make([]byte, 4096)
			for {
				k, err := c.Read(b)
				if received.Add(int64(k)); err != nil {
					return
				}
			}
		}()
		return nil
	})
	if err != nil {
		return err
	}
	p, err := dial(ctx, ratioLogin(n, "publisher", false))
	if err != nil {
		return err
	}
	defer p.Abort()
	one := packet.Append(nil, p.Version, &packet.Publish{Topic: "t", Payload: make([]byte, Payload)})
	batch := append(slices.Repeat(one, groupBurst), packet.Append(nil, p.Version, &packet.Pingreq{})...)
	for range 100 * size / groupBurst {
		if _, err := p.Write(batch); err != nil {
			return err
		}
		if _, err := p.Expect(packet.TypePingresp); err != nil {
			return err
		}
	}
	return clustertest.Await(ctx, func() error {
		if got, want := received.Load(), int64(100*size*len(one)); got < want {
			return fmt.Errorf("the members received %d bytes of %d", got, want)
		}
		return nil
	})
}

func makeRoutes(ctx context.Context, n *clustertest.Node, size int) error {
	const filtersEach = 1000
	c, err := dial(ctx, ratioLogin(n, "subscriber", false))
	if err != nil {
		return err
	}
	for from := 0; from < size && err == nil; from += filtersEach {
		var filters []string
		for i := from; i < min(from+filtersEach, size); i++ {
			filters = append(filters, fmt.Sprintf("ratio/%d/value", i))
		}
		err = c.Subscribe(0, filters...)
	}
	context.AfterFunc(ctx, c.Abort) // the routes end with the connection
	return err
}

func listRoutes(ctx context.Context, n *clustertest.Node, size int) error {
	res := n.Admin(ctx, "routes", "list", "--all", "--format", "csv")
	if got := strings.Count(res.Stdout, "ratio/"); res.Code != 0 || got != size {
		return fmt.Errorf("routes list: exit code %d, %d routes instead of %d: %s", res.Code, got, size, res.Stderr)
	}
	return nil
}

// MarkdownRatios writes the table.
func MarkdownRatios(b *strings.Builder, rows []Ratio) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("\n| ten times as much | size | CPU | CPU for ten times that | ratio |\n|---|--:|--:|--:|--:|\n")
	for _, r := range rows {
		fmt.Fprintf(b, "| %s | %d | %.2f s | %.2f s | %.1f × |\n", r.What, r.Size, r.Usual, r.More, r.Value())
	}
}

// CheckRatios returns an error that names the rows above MaxRatio.
func CheckRatios(rows []Ratio) error {
	var above []string
	for _, r := range rows {
		if r.Value() > MaxRatio {
			above = append(above, fmt.Sprintf("%s, from %d: %.1f ×", r.What, r.Size, r.Value()))
		}
	}
	if above == nil {
		return nil
	}
	return fmt.Errorf("ten times as much costs more than %d times: %s", MaxRatio, strings.Join(above, ", "))
}
