package producer

import (
	"cmp"
	"fmt"
	"sync"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// call is one call of PublishBatch. Its caller can end it at any time, without waiting for the loop.
type call struct {
	jobs []*pb.NewJob // nil for an invalid one
	done chan struct{}
	// topic selects the lane, and next is the first job without a slot. Only the loop uses them.
	topic string
	next  int

	mu sync.Mutex // guards the fields below until done is closed
	// results has the zero value for a job without a result, and left counts those.
	results []Result
	left    int
	// sent is the number of jobs at the beginning that the broker may have.
	sent int
}

func newCall(jobs []Job) *call {
	c := &call{jobs: make([]*pb.NewJob, len(jobs)), results: make([]Result, len(jobs)), done: make(chan struct{})}
	for i, job := range jobs {
		if c.jobs[i], c.results[i].Err = encodeJob(job); c.jobs[i] != nil {
			c.topic = cmp.Or(c.topic, job.Topic)
			c.left++
		}
	}
	return c
}

// markSent reports whether a job is still wanted. The jobs are marked in their order.
func (c *call) markSent(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent = max(c.sent, i+1)
	return c.left > 0 && c.jobs[i] != nil
}

func (c *call) hasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.left == 0
}

func (c *call) answer(i int, r Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.setResult(i, r)
}

// end fails the jobs that have no result.
func (c *call) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.results {
		if i < c.sent {
			c.setResult(i, Result{Err: fmt.Errorf("%w: %w", ErrUnconfirmed, err)})
		} else {
			c.setResult(i, Result{Err: err})
		}
	}
}

// setResult keeps the first result of a job. The caller has locked c.mu.
func (c *call) setResult(i int, r Result) {
	if c.left == 0 || c.results[i].ID != "" || c.results[i].Err != nil {
		return
	}
	c.results[i] = r
	if c.left--; c.left == 0 {
		close(c.done)
	}
}
