package simulation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func runLine(n *simulation.Node, line string) error {
	return n.Run(installation.Command{Args: strings.Fields(line)})
}

// fillHistory publishes the values of one topic through both nodes in turn.
func (q *workQueue) fillHistory(count int) (values []string) {
	q.must(runLine(q.Nodes[0], "group add name=history topic=jobs history=1h"))
	devices := []*simulation.Client{connect(q.Cluster, "left", 5, false, q.Nodes[0]), connect(q.Cluster, "right", 5, false, q.Nodes[1])}
	for i := range count {
		values = append(values, fmt.Sprint("value", i))
		publish(q.Cluster, devices[i/3%2], "jobs", values[i], 1, false)
	}
	time.Sleep(time.Second)
	return values
}

func TestCopyKeepsTheOrderOfATopicAcrossNodes(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		values := q.fillHistory(600)
		q.declare(groupRules{Policy: "by_topic"})
		worker := q.join(q.newWorker("w", true, 0), a)
		q.must(runLine(b, "group copy name=history to=g"))
		q.expectInOrder(worker, values...)
	})
}

func TestInterruptedCopyContinuesInOrderOnAnotherNode(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		values := q.fillHistory(100)
		q.declare(groupRules{Policy: "by_topic", MaxMessages: 60})
		err := runLine(b, "group copy name=history to=g")
		if err == nil || !strings.Contains(err.Error(), "70 messages left") {
			q.T.Fatalf("a copy beyond half of the limit: %v", err)
		}
		worker := q.join(q.newWorker("w", true, 0), a)
		q.must(runLine(a, "group copy name=history to=g"))
		q.expectInOrder(worker, values...)
	})
}

func TestCopyReadsThePartOfACrashedNodeInOrder(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		values := q.fillHistory(30)
		q.declare(groupRules{Policy: "by_topic"})
		a.Kill()
		time.Sleep(10 * time.Second)
		q.must(runLine(b, "group copy name=history to=g"))
		q.expectInOrder(q.join(q.newWorker("w", true, 0), b), values...)
	})
}

// The leave would pass the copied jobs on as fast as they are added, until the group is full for its publishers.
func TestNodeStaysWhileItCopies(t *testing.T) {
	runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
		values := q.fillHistory(60)
		q.declare(groupRules{Policy: "by_topic", MaxMessages: 10})
		worker := q.join(q.newWorker("w", true, 500*time.Millisecond), a)
		copied := make(chan error)
		go func() { copied <- runLine(b, "group copy name=history to=g") }()
		time.Sleep(2 * time.Second)
		if err := b.Leave(b.FullName()); err == nil || !strings.Contains(err.Error(), "running group copy") {
			q.T.Errorf("a leave during the copy: %v", err)
		}
		q.must(<-copied)
		q.expectInOrder(worker, values...)
		q.must(b.Leave(b.FullName()))
	})
}
