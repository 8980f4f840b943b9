package console

import (
	"context"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file counts the delayed jobs of a group. No counter exists for them, because a delayed message belongs to no group until it is
// due, so the nodes have to read all delayed messages. A page does not wait for a slow count, but shows the previous one.

const (
	// countPatience is how long a page waits for a count, and delayedCountTimeout how long the count may take.
	countPatience       = 250 * time.Millisecond
	delayedCountTimeout = 5 * time.Minute
	// countRestFactor times the duration of a slow count passes before the next one, which limits the load of an open page.
	countRestFactor = 10
	keptCounts      = 1024
)

// delayedCounts has the latest count of each group.
type delayedCounts struct {
	mu      sync.Mutex // guards the fields of each count
	byGroup *lru.Cache[groupinfo.Key, *delayedCount]
}

type delayedCount struct {
	// total is nil until a count has succeeded.
	total *uint64
	// lacksNode: a node has not answered, so there may be more.
	lacksNode bool
	// isRunning and restsUntil prevent another count.
	isRunning  bool
	restsUntil time.Time
}

func newDelayedCounts() *delayedCounts {
	byGroup, _ := lru.New[groupinfo.Key, *delayedCount](keptCounts) // the size is positive
	return &delayedCounts{byGroup: byGroup}
}

// countDelayed returns the text for the tab.
func (s *Console) countDelayed(r *request, g *pb.Group) string {
	all, isFresh := s.delayed, false
	all.mu.Lock()
	defer all.mu.Unlock()
	c, isKnown := all.byGroup.Get(groupspec.KeyOf(g))
	if !isKnown {
		c = &delayedCount{}
		all.byGroup.Add(groupspec.KeyOf(g), c)
	}
	if !c.isRunning && !time.Now().Before(c.restsUntil) {
		c.isRunning = true
		all.mu.Unlock()
		succeeded := make(chan bool, 1)
		s.Operations.goUntilClosed(r.Context(), func(ctx context.Context) { succeeded <- all.update(r.withContext(ctx), g, c) })
		select {
		case isFresh = <-succeeded:
		case <-time.After(countPatience):
		}
		all.mu.Lock()
	}
	switch {
	case c.total == nil && c.isRunning:
		return "counting …"
	case c.total == nil:
		return "?"
	case c.lacksNode:
		return display.Count(int64(*c.total)) + "+"
	case isFresh || *c.total == 0:
		return display.Count(int64(*c.total))
	}
	return "about " + display.Count(int64(*c.total))
}

func (all *delayedCounts) update(r *request, g *pb.Group, c *delayedCount) (hasSucceeded bool) {
	ctx, cancel := context.WithTimeout(r.Context(), delayedCountTimeout)
	defer cancel()
	began := time.Now()
	resp, err := pb.NewJobServiceClient(r.conn).ShowJobs(ctx, &pb.ShowJobsRequest{
		Name: g.GetName(), Topic: g.GetTopic(), Mountpoint: g.GetMountpoint(), State: new(string(groupinfo.JobDelayed)), CountOnly: true,
	})
	all.mu.Lock()
	defer all.mu.Unlock()
	c.isRunning = false
	if took := time.Since(began); took > countPatience {
		c.restsUntil = time.Now().Add(countRestFactor * took)
	}
	if err == nil {
		c.total, c.lacksNode = new(resp.GetTotal()), len(resp.GetFailures()) > 0
	}
	return err == nil
}
