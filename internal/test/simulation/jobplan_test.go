package simulation_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// jobPlan describes a second group, which uses the features of work queues. It has a publisher and workers of its own.
type jobPlan struct {
	rules groupinfo.Declaration
	// The publisher sends burst jobs at once, and then pauses for jobInterval for each of them.
	burst                 int
	hasDelays, hasBuiltIn bool
	// neverFails: the workers complete each job at the first attempt, although the group would allow retries.
	neverFails bool
}

const (
	jobGroup    = "q"
	jobFilter   = "j/+"
	jobInterval = 100 * time.Millisecond
)

var jobTopics = []string{"j/0", "j/1", "j/2", "j/3", "j/4", "j/5", "j/6", "j/7"}

func drawJobPlan(rng *rand.Rand) *jobPlan {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: jobGroup, Filter: jobFilter})
	d.DeliveryLimit = 1000
	d.Policy = pick(rng, "random", "prefer_local", "by_topic")
	if rng.IntN(3) > 0 {
		d.RetryDelay, d.MaxRetryDelay = pick(rng, 50*time.Millisecond, 200*time.Millisecond), time.Second
	}
	if rng.IntN(3) == 0 {
		d.MaxMessages, d.Overflow = pick[int64](rng, 3, 20), pick(rng, groupinfo.Refuse, groupinfo.DropNew, groupinfo.DropOld)
	}
	return &jobPlan{rules: d, burst: pick(rng, 1, 1, 25), hasDelays: rng.IntN(2) == 0, hasBuiltIn: rng.IntN(4) == 0}
}

func (j *jobPlan) String() string {
	return fmt.Sprintf("%s, retry delay %v, limit %d (%s), bursts of %d, delays: %t, built-in member: %t",
		j.rules.Policy, j.rules.RetryDelay, j.rules.MaxMessages, j.rules.Overflow, j.burst, j.hasDelays, j.hasBuiltIn)
}

// addWorkQueue declares the group of the job plan. One of its workers stays, one moves, and one recurs.
func (w *workload) addWorkQueue() {
	j := w.plan.jobs
	w.declareGroup(j.rules)
	fails := j.newVerdict()
	qos := byte(2)
	if j.hasBuiltIn { // it gets every job at QoS 1
		qos = 1
		w.startBuiltIn("sink", w.anyNode(w.source(3)), 0, fails)
	}
	for i, id := range []string{"resident", "nomad", "cron"} {
		s := w.addSubscriber(id, j.rules.Subscription(), true)
		s.group, s.qos, s.stays, s.steady = jobGroup, qos, i == 0, i == 0
		s.Work = pick(s.rng, 0, 20*time.Millisecond)
		s.Fails = func(r simulation.Received) bool { return fails(r.Payload) }
		if id == "cron" {
			s.Version, s.Expiry, s.recurs, s.stays = 5, 1, true, s.rng.IntN(2) == 0
		}
	}
	w.addPublisher("feeder", w.anyNode(w.source(2)), false).feeds = true
}

// newVerdict returns the function that says whether a worker fails on a job. None does in a group without retries.
func (j *jobPlan) newVerdict() func(payload string) bool {
	if j.rules.HasRetries() && !j.neverFails {
		return newFailures()
	}
	return func(string) bool { return false }
}

// listJobTopics returns the topics that jobFilter has matched.
func (w *workload) listJobTopics() []string {
	topics := slices.Clone(jobTopics)
	for _, p := range w.pubs {
		topics = append(topics, p.counterTopics...)
	}
	return topics
}

// newFailures returns the verdict of an application that fails up to three times on three of eight jobs.
func newFailures() func(payload string) bool {
	var mu sync.Mutex
	attempts := map[string]int{}
	return func(payload string) bool {
		mu.Lock()
		defer mu.Unlock()
		attempts[payload]++
		return attempts[payload] <= int(crc32.ChecksumIEEE([]byte(payload))%8)-4
	}
}

func (w *workload) declareGroup(d groupinfo.Declaration) {
	w.declared[d.Name] = d
	w.repeat("declaring the group", func() error { return w.c.Nodes[0].Parts().Meta.PutGroup(context.Background(), nil, &d) })
}

// feed publishes the jobs of the job plan during the time in which faults begin.
func (p *publisher) feed() {
	j := p.w.plan.jobs
	for ; !p.w.over() && time.Since(p.w.began) < busyTime; time.Sleep(time.Duration(j.burst) * jobInterval) {
		if p.Connected() == nil || p.isStuck() {
			if _, err := p.dial(p.Connect); err != nil {
				pause(p.rng, time.Second)
				continue
			}
		}
		for range min(j.burst, 25-p.Open()) {
			topic := pick(p.rng, jobTopics...)
			payload := fmt.Sprintf("%s:%s:q2:%04d", p.ID, topic, len(p.sent))
			if j.hasDelays && p.rng.IntN(5) == 0 {
				topic = delayedTopic(1+p.rng.Int64N(6), topic)
			}
			p.sent = append(p.sent, p.Publish(topic, payload, 2, false))
		}
	}
}

// recur works for a moment, and then usually stays offline until its session has expired.
func (s *subscriber) recur() {
	for !s.w.over() {
		if s.ensureConnected() == nil {
			s.wait(between(s.rng, 200*time.Millisecond, time.Second))
		}
		s.Disconnect()
		time.Sleep(s.w.pace(between(s.rng, 700*time.Millisecond, 2*time.Second)))
		s.move()
	}
}
