package msgstore

import (
	"errors"
	"sync"
	"time"
)

// answer is the outcome of a batch on its way to the callback. It has none of the batch's data, because that no longer counts against
// Config.PendingBytes.
type answer struct {
	done        func(error)
	err         error
	isSubmitted bool
}

// finish hands batches to their callbacks. err applies to all of them; without it, errs has the result of each.
func (s *Store) finish(batches []Batch, err error, errs []error) {
	if len(batches) == 0 {
		return
	}
	if errors.Is(err, ErrUnavailable) {
		s.unwritten.keep(batches)
	}
	now, answers := time.Now(), make([]answer, len(batches))
	for i := range batches {
		b := &batches[i]
		answers[i] = answer{b.done, err, b.isSubmitted}
		if err == nil && errs != nil {
			answers[i].err = errs[i]
		}
		if answers[i].err != nil {
			s.n.failed.Inc()
			continue
		}
		s.n.batches.Inc()
		s.n.latency.Observe(now.Sub(b.at).Microseconds())
		s.n.operations.Add(len(b.ops))
	}
	s.pending.release(batches)
	s.callbacks.Add(func() { s.runCallbacks(answers) })
}

func (s *Store) runCallbacks(answers []answer) {
	defer s.followUps.run()
	for _, a := range answers {
		if a.isSubmitted {
			s.followUps.collect()
		} else {
			s.followUps.run()
		}
		a.done(a.err)
	}
}

// AfterCallbacks lets the callbacks of Submit share their work. Called from one of them, it runs fn after those that follow
// in the same commit, and before any later callback of Commit. Otherwise it runs fn at once.
func (s *Store) AfterCallbacks(fn func()) {
	if !s.followUps.add(fn) {
		fn()
	}
}

// followUps has the functions of AfterCallbacks.
type followUps struct {
	mu           sync.Mutex
	isCollecting bool
	waiting      []func()
}

func (f *followUps) collect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isCollecting = true
}

func (f *followUps) add(fn func()) (isAdded bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isCollecting {
		f.waiting = append(f.waiting, fn)
	}
	return f.isCollecting
}

func (f *followUps) run() {
	f.mu.Lock()
	waiting := f.waiting
	f.isCollecting, f.waiting = false, nil
	f.mu.Unlock()
	for _, fn := range waiting {
		fn()
	}
}
