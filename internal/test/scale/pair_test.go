package scale

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const budgetMB = 128

// topicSpread says whether the messages of a collection share their topic.
type topicSpread string

const (
	oneTopic   topicSpread = "one topic"
	manyTopics topicSpread = "many topics"
)

// pair is a simulated cluster with one collection. Messages are published on the first node, and commands run on the second.
type pair struct {
	*simulation.Cluster
	first, second *simulation.Node
	size          int
	topics        topicSpread
	operation     string

	consumers   sync.WaitGroup
	wasRejected []atomic.Bool // by the number of the message
	completed   atomic.Int64
}

func newPair(t *testing.T, size int, topics topicSpread) *pair {
	p := &pair{size: size, topics: topics, wasRejected: make([]atomic.Bool, size)}
	t.Cleanup(p.consumers.Wait)
	p.Cluster = simulation.New(t, simulation.Options{Seed: 1, Nodes: 2, NeverCrashes: true, LeaveTimeout: time.Minute, Settings: map[string]string{
		"allow_register_during_netsplit": "on", "allow_publish_during_netsplit": "on",
		"allow_subscribe_during_netsplit": "on", "allow_unsubscribe_during_netsplit": "on",
		"max_online_messages": "-1", "max_offline_messages": "-1", "max_inflight_messages": "1000",
		"delayed_publish": "on", "memory_budget": fmt.Sprint(budgetMB, "MB"),
	}})
	p.first, p.second = p.Nodes[0], p.Nodes[1]
	p.Net.SetDelay(0)
	p.awaitCopies()
	return p
}

// rest lets the lazy writes of an operation finish.
func rest() { time.Sleep(1100 * time.Millisecond) }

func (p *pair) must(err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatalf("%s: %v", p.operation, err)
	}
}

// run returns the output of a command of mqadmin. Each stays in memory, so the frequent operations use call instead.
func (p *pair) run(line string) string {
	p.T.Helper()
	var stdout, stderr strings.Builder
	node := p.second
	defer func() { node = nil }() // a global map of Cobra keeps each command, and would keep the whole cluster
	dial := func(ctx context.Context) (grpc.ClientConnInterface, error) { return node.DialAdmin(ctx) }
	system := cli.System{Out: &stdout, Err: &stderr, Dial: dial, Getenv: func(string) string { return "" }}
	if code := cli.Run(p.T.Context(), strings.Fields("mqadmin "+line), system); code != 0 {
		p.T.Fatalf("%s: exit code %d: %s", line, code, stderr.String())
	}
	return stdout.String()
}

// call calls a method of the group service.
func call[Request, Response any](p *pair, method func(pb.GroupServiceClient, context.Context, Request, ...grpc.CallOption) (Response, error), r Request) {
	p.T.Helper()
	conn, err := p.second.DialAdmin(p.T.Context())
	p.must(err)
	_, err = method(pb.NewGroupServiceClient(conn), p.T.Context(), r)
	p.must(err)
}

func (p *pair) addGroup(name string, s *pb.GroupSettings) {
	call(p, pb.GroupServiceClient.AddGroup, &pb.AddGroupRequest{Name: name, Topic: "jobs/#", Settings: s})
}

func (p *pair) setGroup(s *pb.GroupSettings) {
	call(p, pb.GroupServiceClient.SetGroup, &pb.SetGroupRequest{Name: "g", Settings: s})
}

func (p *pair) limitGroup(jobs int64) { p.setGroup(&pb.GroupSettings{MaxMessages: &jobs}) }

func (p *pair) purgeGroup(name string) {
	call(p, pb.GroupServiceClient.PurgeGroup, &pb.PurgeGroupRequest{Name: name})
}

// expectRows expects that a command lists the whole collection.
func (p *pair) expectRows(line string) {
	p.T.Helper()
	if rows := strings.Count(p.run(line+" --no-limit --no-headers"), "\n"); rows != p.size {
		p.T.Fatalf("%s: got %d rows, want %d", line, rows, p.size)
	}
}

// pageRows is small, so that even the smaller collections have many pages.
const pageRows = 10

// expectPages expects that the pages of a list have the whole collection.
func (p *pair) expectPages(readPage func(token string) (rows int, next string, err error)) {
	p.T.Helper()
	total := 0
	for token := ""; ; {
		rows, next, err := readPage(token)
		p.must(err)
		total += rows
		if next == "" {
			break
		}
		token = next
	}
	if total != p.size {
		p.T.Fatalf("the pages have %d rows, want %d", total, p.size)
	}
}

func (p *pair) listDelayed() {
	conn, err := p.second.DialAdmin(p.T.Context())
	p.must(err)
	p.expectPages(func(token string) (int, string, error) {
		page, err := pb.NewDelayedServiceClient(conn).ShowDelayed(p.T.Context(), &pb.ShowDelayedRequest{Limit: pageRows, PageToken: token})
		return len(page.GetMessages()), page.GetNextPageToken(), err
	})
}

func (p *pair) listDeadLetters() {
	conn, err := p.second.DialAdmin(p.T.Context())
	p.must(err)
	p.expectPages(func(token string) (int, string, error) {
		page, err := pb.NewGroupServiceClient(conn).ShowDeadLetters(p.T.Context(), &pb.ShowDeadLettersRequest{Name: "g", Limit: pageRows, PageToken: token})
		return len(page.GetDeadLetters()), page.GetNextPageToken(), err
	})
}

func (p *pair) awaitCopies() {
	p.Await("the copies are current", func() error {
		for _, n := range p.Nodes {
			if parts, ok := n.Inspect(); !ok || !parts.Replica.IsCurrent() {
				return fmt.Errorf("that of %s is not", n.Name)
			}
		}
		return nil
	})
}

// restart restarts one node after the other.
func (p *pair) restart() {
	for _, n := range p.Nodes {
		n.Stop()
		p.must(n.Start())
		p.AwaitSettled()
		p.awaitCopies()
	}
}

// removeFirst moves everything from the first node to the second.
func (p *pair) removeFirst() {
	p.must(p.second.Leave(p.first.FullName()))
	p.first.Stop()
}

// state is where a message is.
type state string

const (
	queued        state = "queued"
	queuedOnFirst state = "queued on the first node"
	unfinished    state = "unfinished jobs"
	deadLetters   state = "dead letters"
	delayed       state = "delayed"
	completed     state = "completed"
)

func (p *pair) countMessages() map[state]int64 {
	counts := map[state]int64{completed: p.completed.Load()}
	for _, n := range p.Nodes {
		parts, ok := n.Inspect()
		if !ok {
			continue
		}
		counts[queued] += parts.Queues.Waiting()
		if n == p.first {
			counts[queuedOnFirst] = counts[queued]
		}
		counts[delayed] += parts.Groups.CountDelayed()
		for _, r := range parts.Groups.Reports() {
			counts[unfinished] += r.Waiting + r.Retrying + r.InFlight
			counts[deadLetters] += r.DeadLetters
		}
	}
	return counts
}

// awaitCount waits for as long as the number of messages in a state changes. It looks seldom, because that adds to the cost.
func (p *pair) awaitCount(s state, want int) {
	p.T.Helper()
	last, changedAt := int64(-1), time.Now()
	for {
		counts := p.countMessages()
		switch {
		case counts[s] == int64(want):
			return
		case counts[s] != last:
			last, changedAt = counts[s], time.Now()
		case time.Since(changedAt) > time.Minute:
			p.T.Fatalf("%s: want %d %s, got %v\n%s", p.operation, want, s, counts, p.History.About(10))
		}
		time.Sleep(500 * time.Millisecond)
	}
}
