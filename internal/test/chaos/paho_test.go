package chaos

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// pahoSpec describes a client to testdata/client.py.
type pahoSpec struct {
	ID      string
	Version int
	Clean   bool
	Filter  string     // empty for a publisher
	Nodes   []pahoNode // each attempt to connect goes to the next one
}

type pahoNode struct{ Name, Address string }

// pahoClient is a process with Paho for Python, which hands a QoS 2 message to the application at PUBREL.
type pahoClient struct {
	pahoSpec
	commands io.WriteCloser
	// state is the last of the events ready, offline and finished. pahoLoad.mu guards it and completed.
	state     string
	completed int
}

// pahoLoad is a set of Paho clients and the record of their events.
type pahoLoad struct {
	t       *testing.T
	python  string
	cluster *clustertest.Installation
	clients []*pahoClient

	mu        sync.Mutex
	events    []pahoEvent
	completed []string // topics of the messages for which the publisher got PUBCOMP
	// received counts the deliveries by consumer and topic. A consumer is a subscriber or a shared group.
	received map[string]map[string]int
}

// pahoEvent is a line that begins with its time. The client is empty for a step of the test, and the topic for
// an event of a connection.
type pahoEvent struct{ client, topic, line string }

// newPahoLoad skips the test if Paho is not installed.
func newPahoLoad(t *testing.T) *pahoLoad {
	t.Helper()
	python, err := clustertest.FindPaho(t.Context())
	if err != nil {
		t.Skip(err)
	}
	return &pahoLoad{t: t, python: python, received: map[string]map[string]int{}}
}

// startClient runs a client until the test ends. Its deliveries count for the consumer, which is empty for a publisher.
func (l *pahoLoad) startClient(consumer string, spec pahoSpec, nodes ...*clustertest.Node) {
	for _, n := range nodes {
		spec.Nodes = append(spec.Nodes, pahoNode{n.Name, n.MQTT})
	}
	argument, _ := json.Marshal(spec) // cannot fail for this type
	cmd, c := exec.Command(l.python, "testdata/client.py", string(argument)), &pahoClient{pahoSpec: spec}
	cmd.Stderr, cmd.Env = l.t.Output(), l.cluster.Environ()
	out, err := cmd.StdoutPipe()
	if err == nil {
		c.commands, err = cmd.StdinPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		l.t.Fatal(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clients = append(l.clients, c)
	if consumer != "" && l.received[consumer] == nil {
		l.received[consumer] = map[string]int{}
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			l.recordLine(c, consumer, lines.Text())
		}
	})
	l.t.Cleanup(func() {
		cmd.Process.Kill()
		reading.Wait()
		cmd.Wait()
	})
}

func (l *pahoLoad) recordLine(c *pahoClient, consumer, line string) {
	words := strings.Fields(line)
	if len(words) < 4 { // cut off by the end of the process
		return
	}
	checkEvent(l.cluster, c.ID, words[3], words[4:])
	l.mu.Lock()
	defer l.mu.Unlock()
	event := pahoEvent{client: c.ID, line: line}
	switch kind, last := words[3], words[len(words)-1]; kind {
	case "packet":
		event.topic = last
	case "received":
		event.topic = last
		l.received[consumer][last]++
	case "completed":
		event.topic = last
		l.completed = append(l.completed, last)
		c.completed++
	case "ready", "offline", "finished":
		c.state = kind
	}
	l.events = append(l.events, event)
}

// checkEvent judges the events "denied REASON" and "dropped ADDRESS TIME" of a client program. TIME is when the client began to connect,
// in Unix milliseconds.
func checkEvent(cluster *clustertest.Installation, client, kind string, details []string) {
	switch {
	case kind == "denied":
		cluster.Report("%s was told that it lacks a permission: %v", client, details)
	case kind == "dropped" && len(details) == 2:
		millis, err := strconv.ParseInt(details[1], 10, 64)
		if err != nil {
			cluster.Report("%s has printed an invalid time: %v", client, err)
		}
		cluster.CheckDisconnect(client, details[0], time.UnixMilli(millis), io.EOF)
	}
}

// recordStep adds a step of the test to the events.
func (l *pahoLoad) recordStep(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, pahoEvent{line: time.Now().Format("2006-01-02T15:04:05.000000 === ") + fmt.Sprintf(format, args...)})
}

func (l *pahoLoad) listPublishers() []*pahoClient {
	return slices.DeleteFunc(slices.Clone(l.clients), func(c *pahoClient) bool { return c.Filter != "" })
}

func (l *pahoLoad) commandPublishers(command string) {
	for _, c := range l.listPublishers() {
		if _, err := fmt.Fprintln(c.commands, command); err != nil {
			l.t.Fatalf("%s has ended: %v", c.ID, err)
		}
	}
}

// checkState returns nil when all the clients are in the state.
func (l *pahoLoad) checkState(want string, clients []*pahoClient) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range clients {
		if c.state != want {
			return fmt.Errorf("%s is %q, not %q", c.ID, c.state, want)
		}
	}
	return nil
}

func (l *pahoLoad) countCompleted(c *pahoClient) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return c.completed
}

// pahoAccount has the topics that a consumer did not receive exactly once.
type pahoAccount struct {
	acked       int
	lost, twice []string
}

// computeAccounts compares the deliveries to each consumer with the completed messages.
func (l *pahoLoad) computeAccounts() map[string]pahoAccount {
	l.mu.Lock()
	defer l.mu.Unlock()
	accounts := map[string]pahoAccount{}
	for consumer, received := range l.received {
		a := pahoAccount{acked: len(l.completed)}
		for _, topic := range l.completed {
			if received[topic] == 0 {
				a.lost = append(a.lost, topic)
			} else if received[topic] > 1 {
				a.twice = append(a.twice, topic)
			}
		}
		accounts[consumer] = a
	}
	return accounts
}

// checkBacklog returns nil when no consumer lacks more than limit of the completed messages.
func (l *pahoLoad) checkBacklog(limit int) error {
	for consumer, a := range l.computeAccounts() {
		if len(a.lost) > limit {
			return fmt.Errorf("%s still lacks %d messages", consumer, len(a.lost))
		}
	}
	return nil
}

// sortEvents returns the events in the order of time.
func (l *pahoLoad) sortEvents() []pahoEvent {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(l.events), func(a, b pahoEvent) int { return strings.Compare(a.line, b.line) })
}

// traceMessage returns the packets of a message at its publisher and at a consumer, with the connections of those
// clients and the steps of the test around them. The ids of a consumer's clients begin with the consumer's name.
func traceMessage(events []pahoEvent, topic, consumer string) string {
	const before, after = 4, 10
	var lines []string
	first, last := -1, 0
	publisher := strings.Split(topic, "/")[1]
	for _, e := range events {
		isInvolved := e.client == "" || e.client == publisher || strings.HasPrefix(e.client, consumer)
		if !isInvolved || e.topic != "" && e.topic != topic {
			continue
		}
		if e.topic == topic {
			if last = len(lines); first < 0 {
				first = last
			}
		}
		lines = append(lines, e.line)
	}
	return strings.Join(lines[max(first-before, 0):min(last+after, len(lines))], "\n")
}
