package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// retryLoad sends QoS 2 jobs to a declared group and to an HTTP sink. Both fail the first attempt of every tenth job, so that
// some jobs wait for their retry at any time.
type retryLoad struct {
	*traffic

	mu                           sync.Mutex // guards the fields below, whose keys are payloads
	failedByWorker, failedBySink map[string]bool
	stored                       map[string]int
}

func (r *ring) startRetryLoad(ctx context.Context) *retryLoad {
	l := &retryLoad{traffic: r.ownTraffic(true), failedByWorker: map[string]bool{}, failedBySink: map[string]bool{}, stored: map[string]int{}}
	target := httptest.NewServer(l)
	r.t.Cleanup(target.Close)
	topic := "topic=" + l.root + "/+"
	mustRun(ctx, r.t, r.nodes[0], "group", "add", "name="+l.name, topic, "retry-delay=3s", "on-reject=retry")
	// With by_topic, which is the default, each retry would stop its topic for three seconds.
	mustRun(ctx, r.t, r.nodes[0], "sink", "add", "name=web", topic, "policy=prefer_local", "retry-delay=3s", "type=http", "url="+target.URL)
	for _, n := range r.listDataNodes() {
		s := l.subscriber(ctx, n)
		s.version = packet.V5
		s.rejects = func(p *packet.Publish) bool { return l.failOnce(l.failedByWorker, string(p.Payload)) }
	}
	l.pacedPublishers(4*paceInterval, r.listDataNodes()...)
	l.pubs = slices.DeleteFunc(l.pubs, func(p *publisher) bool { return p.qos != 2 })
	l.begin(ctx)
	return l
}

// failOnce reports whether an attempt fails, and records that.
func (l *retryLoad) failOnce(failed map[string]bool, payload string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !strings.HasSuffix(payload, "7") || failed[payload] {
		return false
	}
	failed[payload] = true
	return true
}

func (l *retryLoad) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	switch {
	case r.Method == http.MethodHead: // the sink tests the connection
	case err != nil || l.failOnce(l.failedBySink, string(body)):
		w.WriteHeader(http.StatusInternalServerError)
	default:
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stored[string(body)]++
	}
}

// checkSink expects exactly one successful request for each job. The publishers must have stopped.
func (l *retryLoad) checkSink(ctx context.Context) {
	mustRun(ctx, l.t, l.nodes[0], "group", "wait", "name=web", "--empty", "--timeout", "2m")
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkOnce("the sink", l.stored, func(string) bool { return true })
	l.t.Logf("the workers have failed %d jobs once, and the sink's target %d", len(l.failedByWorker), len(l.failedBySink))
	if len(l.failedByWorker) == 0 || len(l.failedBySink) == 0 {
		l.t.Error("the load had no retries")
	}
}

// topicBacklog is a by_topic group whose workers are slower than its publishers, and fail the first attempt of every tenth job.
type topicBacklog struct {
	*traffic
	isCatchingUp atomic.Bool
	processed    *readings
}

// startTopicBacklog starts only the publishers.
func (r *ring) startTopicBacklog(ctx context.Context) *topicBacklog {
	b := &topicBacklog{traffic: r.declareWorkQueue(ctx, "policy=by_topic", "retry-delay=100ms", "on-reject=retry")}
	b.processed = &readings{values: map[string][]string{}, failed: map[string]bool{}}
	for _, s := range b.subs {
		s.version = packet.V5
		s.rejects = func(m *packet.Publish) bool {
			if !b.isCatchingUp.Load() {
				time.Sleep(250 * time.Millisecond)
			}
			return b.processed.process(m)
		}
	}
	for _, n := range slices.Repeat(r.listDataNodes(), 3) {
		b.addJobPublisher(r.from(n)...)
	}
	for _, p := range b.pubs {
		p.window, p.interval = 2, 300*time.Millisecond
	}
	b.send(ctx)
	return b
}

// expectAllWaiting expects every acknowledged job in the group. The publishers must have stopped.
func (b *topicBacklog) expectAllWaiting(ctx context.Context) {
	acked := int64(b.count().Acked)
	b.await(ctx, func(ctx context.Context) error {
		if g, err := b.nodes[0].ReadGroup(ctx, b.name); g.GetWaiting() != acked {
			return errors.Join(fmt.Errorf("want %d waiting jobs: %v", acked, g), err)
		}
		return nil
	})
}

// catchUp lets the workers finish the backlog, and expects each job once and in the order of its topic. The publishers must have stopped.
func (b *topicBacklog) catchUp(ctx context.Context) {
	if g, err := b.nodes[0].Group(ctx, b.name); g.GetWaiting() == 0 {
		b.t.Errorf("the by_topic group has no backlog: %v, %v", g, err)
	}
	b.isCatchingUp.Store(true)
	b.awaitEmpty(ctx, b.name)
	processed := b.processed.take()
	for _, p := range b.pubs {
		got := processed[p.topic()]
		for i, n := range p.kept() {
			if want := string(p.payload(n)); i >= len(got) || got[i] != want {
				b.t.Errorf("want %q at position %d of %d, got %q", want, i, len(got), got[min(i, len(got)):min(i+5, len(got))])
				break
			}
		}
	}
}
