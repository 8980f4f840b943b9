package workers

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

// callInterval is the pause between two calls that poll a node.
const callInterval = 500 * time.Millisecond

// pair is a cluster of two that many cases use at once, each with its own group.
type pair struct {
	cluster   *clustertest.Installation
	nodes     [2]*clustertest.Node
	producers [2]*paho.Client
	groups    pb.GroupServiceClient
}

func startPair(t *testing.T) *pair {
	t.Helper()
	return installPair(t, configureNode("n1"), configureNode("n2"))
}

func installPair(t *testing.T, first, second clustertest.Config) *pair {
	t.Helper()
	p := &pair{cluster: clustertest.Install(t, first, second)}
	p.nodes = [2]*clustertest.Node(p.cluster.Nodes())
	t.Cleanup(func() {
		for _, n := range p.nodes {
			if !n.Running() {
				t.Errorf("%s has crashed", n.Name)
			}
		}
	})
	p.awaitCopies(t)
	conn, err := p.nodes[0].DialAdmin()
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	p.groups = pb.NewGroupServiceClient(conn)
	for i, n := range p.nodes {
		p.producers[i] = p.connectProducer(t, n)
	}
	return p
}

func (p *pair) awaitCopies(t *testing.T) {
	t.Helper()
	await(t, callInterval/10, func() error {
		return clustertest.CheckCopies(t.Context(), clustertest.CopyCurrent, p.nodes[:]...)
	})
}

// configureNode adds the settings of a production pair, because its max_inflight_messages lets the window of a worker grow.
func configureNode(name string) clustertest.Config {
	return clustertest.Config{Bin: clustertest.Bin(), Name: name + "@127.0.0.1", Settings: clustertest.PairTuning()}
}

func (p *pair) connectProducer(t *testing.T, n *clustertest.Node) *paho.Client {
	t.Helper()
	id, began := "producer-"+n.Name, time.Now()
	conn, err := p.cluster.Dial(t.Context(), n.MQTT)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	checkEnd := func(cause error) { p.cluster.CheckDisconnect(id, n.MQTT, began, cause) }
	client := paho.NewClient(paho.ClientConfig{
		Conn: packets.NewThreadSafeConn(conn), PacketTimeout: patience, OnClientError: checkEnd,
		OnServerDisconnect: func(d *paho.Disconnect) { checkEnd(fmt.Errorf("DISCONNECT %#x", d.ReasonCode)) },
	})
	_, err = client.Connect(t.Context(), &paho.Connect{
		ClientID: id, CleanStart: true, Username: installation.User, UsernameFlag: true, Password: []byte(installation.Password), PasswordFlag: true,
	})
	must(t, err)
	return client
}

func (p *pair) runAdmin(t *testing.T, args ...string) (output string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	result := p.nodes[0].Admin(ctx, args...)
	if result.Code != 0 {
		t.Fatalf("mqadmin %v: exit code %d: %s", args, result.Code, result.Stderr)
	}
	return result.Stdout
}

// publishJobs publishes through both nodes in turn, and returns when all jobs are acknowledged.
func (p *pair) publishJobs(t *testing.T, topic string, qos byte, jobs ...string) {
	t.Helper()
	publishThrough(t, p.producers[:], 32, topic, qos, jobs)
}

func publishThrough(t *testing.T, producers []*paho.Client, atOnce int, topic string, qos byte, jobs []string) {
	t.Helper()
	var publishing errgroup.Group
	publishing.SetLimit(atOnce)
	for i, job := range jobs {
		publishing.Go(func() error {
			response, err := producers[i%len(producers)].Publish(t.Context(), &paho.Publish{Topic: topic, QoS: qos, Payload: []byte(job)})
			if err == nil && response.ReasonCode != 0 {
				return fmt.Errorf("job %s got the reason code %#x", job, response.ReasonCode)
			}
			return err
		})
	}
	must(t, publishing.Wait())
}

// awaitGroup waits for figures that meet a condition and add up. The nodes report at different moments, so the sum may be wrong
// while a job moves between them.
func (p *pair) awaitGroup(t *testing.T, name string, isReached func(*pb.Group) bool) (g *pb.Group) {
	t.Helper()
	await(t, callInterval, func() error {
		list, err := p.groups.ShowGroups(t.Context(), &pb.ShowGroupsRequest{Name: name})
		if err != nil || len(list.GetGroups()) != 1 || len(list.GetFailures()) > 0 {
			return errors.Join(fmt.Errorf("showing the group %s: %v", name, list), err)
		}
		g = list.GetGroups()[0]
		if !isReached(g) {
			return fmt.Errorf("unexpected figures: %v", g)
		}
		if g.GetAccepted() != countOpen(g)+g.GetCompleted()+g.GetDead()+g.GetDropped()+g.GetMoved()+g.GetCancelled() {
			return fmt.Errorf("the figures do not add up: %v", g)
		}
		return nil
	})
	return g
}

func countOpen(g *pb.Group) uint64 {
	return uint64(g.GetWaiting() + g.GetRetrying() + g.GetInFlight())
}

// awaitEmpty waits until the group has accepted a number of jobs, and all of them have ended.
func (p *pair) awaitEmpty(t *testing.T, name string, accepted int) *pb.Group {
	t.Helper()
	return p.awaitGroup(t, name, func(g *pb.Group) bool { return g.GetAccepted() == uint64(accepted) && countOpen(g) == 0 })
}

func (p *pair) listDeadLetters(t *testing.T, name string) (letters []*pb.GroupJob) {
	t.Helper()
	await(t, callInterval, func() error {
		list, err := p.groups.ShowDeadLetters(t.Context(), &pb.ShowDeadLettersRequest{Name: name, Limit: 1000})
		letters = list.GetDeadLetters()
		if len(list.GetFailures()) > 0 || list.GetNextPageToken() != "" {
			return fmt.Errorf("the list of %d dead letters is incomplete: %v", len(letters), list.GetFailures())
		}
		return err
	})
	return letters
}

func (p *pair) setPaused(t *testing.T, name string, isPaused bool) {
	t.Helper()
	_, err := p.groups.SetGroup(t.Context(), &pb.SetGroupRequest{Name: name, Settings: &pb.GroupSettings{Paused: &isPaused}})
	must(t, err)
}
