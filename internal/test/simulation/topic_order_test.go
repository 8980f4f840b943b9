package simulation_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// sendTopics publishes rounds of jobs with the payload TOPIC:ROUND.
func (q *workQueue) sendTopics(n *simulation.Node, qos byte, topics []string, rounds int) {
	cl := connect(q.Cluster, "producer-"+n.Name, 5, false, n)
	var sent []*simulation.Sending
	for round := range rounds {
		for _, topic := range topics {
			sent = append(sent, cl.Publish("jobs/"+topic, fmt.Sprintf("%s:%04d", topic, round), qos, false))
		}
	}
	q.awaitAnswers(sent)
}

func TestBlockedTopicStopsNoOther(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"none", "restart", "kill"} {
		t.Run(event, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q = q.withGroup("g", "jobs/#")
				q.declare(groupRules{Policy: "by_topic", Paused: true})
				const topics, rounds = 10, 400
				q.sendTopics(a, 1, numbered("t", topics), rounds)
				switch event {
				case "restart":
					q.restart(a)
				case "kill":
					killFirst(q.Cluster)
				}
				q.join(q.newWorker("hung", true, -1), b)
				healthy := q.join(q.newWorker("healthy", true, 0), b)
				q.declare(groupRules{Policy: "by_topic"})
				time.Sleep(time.Minute)
				done, byTopic := healthy.Done(), map[string][]string{}
				for _, job := range done {
					topic, _, _ := strings.Cut(job, ":")
					byTopic[topic] = append(byTopic[topic], job)
				}
				for topic, jobs := range byTopic {
					if len(jobs) != rounds || !slices.IsSorted(jobs) {
						q.T.Errorf("%s: %d jobs, sorted: %v", topic, len(jobs), slices.IsSorted(jobs))
					}
				}
				if len(byTopic) < 2 || len(byTopic) > topics-3 {
					q.T.Errorf("the healthy worker got %d topics", len(byTopic))
				}
				q.expectFigures(groupFigures{waiting: topics*rounds - len(done) - 1, inFlight: 1, completed: len(done)})
			})
		})
	}
}

func TestLookAheadIsALimit(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
		q = q.withGroup("g", "jobs/#")
		q.declare(groupRules{Policy: "by_topic"})
		hung := q.join(q.newWorker("hung", true, -1), a)
		q.join(q.newWorker("healthy", true, 0), a)
		q.sendTopics(a, 1, numbered("t", 10), 30)
		if time.Sleep(time.Second); !a.Parts().Groups.Reports()[0].IsLookAheadFull {
			q.T.Error("the report does not name the limit")
		}
		hung.End()
		q.expectFigures(groupFigures{completed: 300})
	}, "shared_subscription_look_ahead", "20")
}

// Workers come, go, fail and move between two or three nodes, each of which has jobs of the same topics. A job may be done again, but
// never before an earlier one of its topic and node.
func TestTopicsKeepTheirOrder(t *testing.T) {
	runSeeds(t, 2**turnoverSeeds, *budget/10, func(t *testing.T, seed uint64) {
		o := pairWith()
		if seed%3 == 0 {
			o.Nodes, o.Settings = 3, nil
		}
		o.Seed, o.Loss = seed, usualLoss
		bubble(t, o, func(c *simulation.Cluster) {
			awaitCopies(c)
			q, rng := &workQueue{Cluster: c, key: groupinfo.Key{Name: "g", Filter: "jobs/#"}}, rand.New(rand.NewPCG(seed, 0))
			hasRetries := seed%2 == 0
			q.declare(groupRules{
				Policy: "by_topic", Window: rng.IntN(2) * 6, RetriesRejected: hasRetries, RetryDelay: time.Duration(1-seed%2) * time.Second,
				MaxRetryDelay: 16 * time.Second, // each reconnection may double a pause, and expectFigures waits for a minute
			})
			const topics, rounds = 8, 12
			for _, n := range c.Nodes {
				cl := connect(c, "producer-"+n.Name, 5, false, n)
				var sent []*simulation.Sending
				for i := range topics * rounds {
					sent = append(sent, cl.Publish(fmt.Sprint("jobs/", i%topics), fmt.Sprintf("%s-%d:%04d", n.Name, i%topics, i/topics), 1, false))
				}
				q.awaitAnswers(sent)
			}
			workers := q.replaceWorkers(rng, hasRetries)
			q.expectFigures(groupFigures{completed: len(c.Nodes) * topics * rounds})
			expectTopicOrder(t, workers)
		})
	})
}

// replaceWorkers returns all workers that there have been.
func (q *workQueue) replaceWorkers(rng *rand.Rand, mayFail bool) (all []*simulation.Client) {
	var online []*simulation.Client
	for i := range 30 {
		if len(online) > 1+rng.IntN(3) {
			at := rng.IntN(len(online))
			online[at].Forget()
			online = slices.Delete(online, at, at+1)
		}
		w := q.newWorker(fmt.Sprint("w", i), rng.IntN(2) == 0, time.Duration(1+rng.IntN(200))*time.Millisecond)
		if own := rand.New(rand.NewPCG(rng.Uint64(), 0)); mayFail {
			w.Fails = func(simulation.Received) bool { return i < 25 && own.IntN(8) == 0 }
		}
		all, online = append(all, w), append(online, w)
		q.join(w, q.Nodes[rng.IntN(len(q.Nodes))])
		time.Sleep(time.Duration(rng.IntN(600)) * time.Millisecond)
		q.moveWorker(rng, online[rng.IntN(len(online))])
	}
	return all
}

// moveWorker reconnects a worker up to twice. An open connection keeps its jobs from returning, so that they move with a durable session.
func (q *workQueue) moveWorker(rng *rand.Rand, w *simulation.Client) {
	for range rng.IntN(3) {
		if rng.IntN(3) == 0 {
			w.Forget()
		}
		isPresent, err := w.TakeOver(q.Nodes[rng.IntN(len(q.Nodes))])
		q.must(err)
		if !isPresent {
			subscribe(q.Cluster, w, q.key.Subscription(), 2)
		}
	}
}

func expectTopicOrder(t *testing.T, workers []*simulation.Client) {
	doneAt := map[string]time.Time{}
	var jobs []string
	for _, w := range workers {
		for job, at := range w.DoneAt() {
			if earlier, ok := doneAt[job]; !ok {
				doneAt[job], jobs = at, append(jobs, job)
			} else if at.Before(earlier) {
				doneAt[job] = at
			}
		}
	}
	slices.Sort(jobs)
	for i := 1; i < len(jobs); i++ {
		if !strings.HasSuffix(jobs[i], ":0000") && doneAt[jobs[i]].Before(doneAt[jobs[i-1]]) {
			t.Errorf("%s was done %v before %s", jobs[i], doneAt[jobs[i-1]].Sub(doneAt[jobs[i]]), jobs[i-1])
		}
	}
}
