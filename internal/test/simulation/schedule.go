package simulation

import (
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"time"
)

// schedule derives the random numbers of a run from its seed. Each user has a generator of its own, so the order in which goroutines run
// does not decide which numbers they get.
type schedule struct {
	seed uint64

	mu         sync.Mutex
	generators map[string]*generator
}

func newSchedule(seed uint64) *schedule {
	return &schedule{seed: seed, generators: map[string]*generator{}}
}

// find returns the generator with a name.
func (s *schedule) find(name string) *generator {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.generators[name] == nil {
		s.generators[name] = s.newGenerator(name)
	}
	return s.generators[name]
}

// newGenerator returns a generator for a name that has only one user.
func (s *schedule) newGenerator(name string) *generator {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name)) // never fails
	return &generator{key: hash.Sum64() ^ rand.NewPCG(s.seed, 1).Uint64()}
}

// generatorPeriod is the time after which a generator starts afresh.
const generatorPeriod = 100 * time.Millisecond

// generator has a separate sequence of numbers for each generatorPeriod of virtual time. If a repeat of a run draws one number more, for
// example because two writes were not combined, the numbers differ only until that period ends.
type generator struct {
	key uint64

	mu     sync.Mutex
	period int64
	source rand.PCG
}

// number draws from 0 to n-1.
func (g *generator) number(n int) int { return int(g.duration(time.Duration(n))) }

// duration draws a time that is shorter than limit.
func (g *generator) duration(limit time.Duration) time.Duration {
	return time.Duration(g.bits() % uint64(limit))
}

// bits draws any number.
func (g *generator) bits() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if period := time.Now().UnixNano() / int64(generatorPeriod); period != g.period {
		g.period = period
		g.source.Seed(g.key, uint64(period))
	}
	return g.source.Uint64()
}
