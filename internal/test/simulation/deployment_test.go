package simulation_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// TestForgetfulWorkers has workers like Paho's: they begin at PUBREL, fail on some jobs, and are replaced by processes that know
// nothing. Meanwhile one node at a time is down. It counts the work that was done, and needs no allowance.
func TestForgetfulWorkers(t *testing.T) {
	runSeeds(t, 2**turnoverSeeds, *budget/5, func(t *testing.T, seed uint64) {
		runTurnover(t, seed, func(w *turnover) {
			w.qos, w.changeMember = byte(1+min(seed%3, 1)), w.replaceProcess
			w.declare(groupRules{RetryDelay: 500 * time.Millisecond, MaxRetryDelay: 4 * time.Second, BuriesUnconfirmed: true})
			for i, work := range []time.Duration{5 * time.Millisecond, 200 * time.Millisecond, 2 * time.Second} {
				m, rng := w.newWorker(fmt.Sprint("w", i), true, work), rand.New(rand.NewPCG(seed, uint64(i)))
				m.Version, m.DeliversAtRelease = byte(4+w.rng.IntN(2)), true
				m.Fails = func(simulation.Received) bool { return rng.IntN(4) == 0 }
				w.reconnect(m)
				w.members = append(w.members, m)
			}
			w.runOutage(false)
			w.runOutage(seed%5 == 0)
			w.checkWork()
		})
	})
}

func (w *turnover) replaceProcess(m *simulation.Client) {
	if w.rng.IntN(2) == 0 {
		m.Disconnect()
	}
	m.Forget()
	if w.rng.IntN(4) > 0 {
		w.reconnect(m)
	}
}

// checkWork requires that each QoS 1 job was done, and that each QoS 2 job was done once or is a dead letter.
func (w *turnover) checkWork() {
	letters := w.finish()
	done := map[string]int{}
	for _, m := range w.members {
		for _, job := range m.Done() {
			done[job]++
		}
	}
	for _, s := range w.sent {
		n, d := done[s.Payload], letters[s.Payload]
		if w.qos == 1 && (n == 0 || d > 0) || w.qos == 2 && (n > 1 || d > 1 || n+d == 0) {
			w.T.Errorf("%s was done %d times, and has %d dead letters", s.Payload, n, d)
		}
	}
	w.checkFigures(letters)
}
