package simulation_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// busy are clients of one node that connect, subscribe and publish all the time, with their errors.
type busy struct {
	mu      sync.Mutex
	longest map[string]time.Duration
	refused map[string]int
	stop    chan struct{}
	wg      sync.WaitGroup
}

func keepBusy(c *simulation.Cluster, n *simulation.Node) *busy {
	b := &busy{longest: map[string]time.Duration{}, refused: map[string]int{}, stop: make(chan struct{})}
	sub, pub := connect(c, "busy-sub", 5, false, n), connect(c, "busy-pub", 5, false, n)
	b.repeat("CONNECT", func(i int) error {
		cl := c.Client(fmt.Sprint("busy", i%50), byte(4+i%2), i%3 == 0)
		_, err := cl.Connect(n)
		cl.Drop()
		return err
	})
	b.repeat("SUBSCRIBE", func(i int) error { return sub.Subscribe(fmt.Sprint("busy/", i%50), 1) })
	b.repeat("PUBLISH", func(i int) error {
		s := pub.Publish(fmt.Sprint("busy/", i%50), "m", 1, false)
		select {
		case <-s.Done():
		case <-time.After(time.Minute):
		}
		if !s.Kept {
			return fmt.Errorf("not acknowledged")
		}
		return nil
	})
	return b
}

func (b *busy) repeat(what string, do func(i int) error) {
	b.wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-b.stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
			began := time.Now()
			err := do(i)
			b.mu.Lock()
			b.longest[what] = max(b.longest[what], time.Since(began))
			if err != nil {
				b.refused[what]++
			}
			b.mu.Unlock()
		}
	})
}

// end returns how long the slowest of each kind took, and how many were refused.
func (b *busy) end() (longest map[string]time.Duration, refused map[string]int) {
	close(b.stop)
	b.wg.Wait()
	return b.longest, b.refused
}

// TestRestartOfOneOfTwo: the clients of a node do not notice that the only other one is
// restarted, if the netsplit settings permit everything. Without them none is refused
// as long as the other is back within netsplit_grace.
func TestRestartOfOneOfTwo(t *testing.T) {
	t.Parallel()
	for _, allow := range []string{"on", "off"} {
		for _, leads := range []bool{true, false} {
			for _, away := range []time.Duration{500 * time.Millisecond, 10 * time.Second} {
				if allow == "off" && away > time.Second {
					continue
				}
				t.Run(fmt.Sprint(allow, leads, away), func(t *testing.T) {
					settings := map[string]string{}
					for _, s := range []string{"register", "publish", "subscribe", "unsubscribe"} {
						settings["allow_"+s+"_during_netsplit"] = allow
					}
					bubble(t, simulation.Options{Seed: 3, Nodes: 2, Settings: settings}, func(c *simulation.Cluster) {
						goes, stays := c.Nodes[0], c.Nodes[1]
						if (c.Leader() == goes) != leads {
							goes, stays = stays, goes
						}
						time.Sleep(2 * time.Second)
						b := keepBusy(c, stays)
						time.Sleep(time.Second)
						goes.Stop()
						time.Sleep(away)
						if err := goes.Start(); err != nil {
							c.T.Fatal(err)
						}
						time.Sleep(5 * time.Second)
						longest, refused := b.end()
						most := time.Second
						if allow == "off" {
							most = away + time.Second
						}
						for what, d := range longest {
							if d > most || refused[what] > 0 {
								c.T.Errorf("%s took up to %v, %d were refused", what, d, refused[what])
							}
						}
						c.T.Logf("longest %v", longest)
					})
				})
			}
		}
	}
}

// A node with many sessions needs longer than netsplit_grace to read its disk. It has not looked for a leader in that time.
func TestSlowStartIsNoNetsplit(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3}, func(c *simulation.Cluster) {
		_, followers := splitRoles(c)
		slow := followers[0]
		slow.Stop()
		slow.LoadTime = 10 * time.Second
		mustStart(c, slow)
		c.AwaitSettled()
		if n := metric(c, "netsplit_detected"); n != 0 {
			t.Errorf("%d netsplits were detected", n)
		}
	})
}
