package chaos

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

var steady = flag.Duration("steady", 0, "how long a work queue runs undisturbed before its rates are checked; 0 skips that check")

// workshop is a pair of nodes with client programs that print lines of two words: an event and its subject.
type workshop struct {
	*ring
	python  string
	modules string // of node

	mu     sync.Mutex
	events map[string]map[string][]time.Time
}

type program struct {
	input  io.Closer
	kill   func()
	exited chan struct{}
}

func newWorkshop(t *testing.T, settings ...string) *workshop {
	skipRace(t)
	_, modules, err := clustertest.FindNodeModule("mqtt")
	if err != nil {
		t.Skip(err)
	}
	w := &workshop{python: newPahoLoad(t).python, modules: modules, events: map[string]map[string][]time.Time{}}
	w.ring = newRing(t.Context(), t, chooseSeed(t), 2, append(clustertest.PairTuning(), settings...)...)
	w.awaitCopies(t.Context())
	return w
}

func (w *workshop) startProgram(name string, args ...string) *program {
	cmd := exec.Command(name, args...)
	cmd.Stderr, cmd.Env = w.t.Output(), append(w.h.cluster.Environ(), "NODE_PATH="+w.modules)
	out, outErr := cmd.StdoutPipe()
	in, inErr := cmd.StdinPipe()
	if err := errors.Join(outErr, inErr, cmd.Start()); err != nil {
		w.t.Fatal(err)
	}
	p := &program{input: in, exited: make(chan struct{})}
	go func() {
		defer close(p.exited)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			event, subject, _ := strings.Cut(lines.Text(), " ")
			if details := strings.Fields(subject); len(details) > 0 {
				checkEvent(w.h.cluster, details[0], event, details[1:])
			}
			w.mu.Lock()
			if w.events[event] == nil {
				w.events[event] = map[string][]time.Time{}
			}
			w.events[event][subject] = append(w.events[event][subject], time.Now())
			w.mu.Unlock()
		}
		cmd.Wait()
	}()
	p.kill = func() {
		cmd.Process.Kill()
		<-p.exited
	}
	w.t.Cleanup(p.kill)
	return p
}

// startTeam starts a client for each library and version.
func (w *workshop) startTeam(role, prefix string) (team []*program) {
	for i := range 4 {
		command := [][]string{{w.python, "testdata/jobs.py"}, {"node", "testdata/jobs.js"}}[i/2]
		id := fmt.Sprint(prefix, i)
		p := w.startProgram(command[0], append([]string{command[1], role, id, fmt.Sprint(4 + i%2)}, w.from(w.nodes[(i+i/2)%2])...)...)
		team = append(team, p)
	}
	return team
}

func (w *workshop) listEvents(event string) map[string][]time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.events[event])
}

func (w *workshop) awaitEvents(event string, count int) {
	w.t.Helper()
	w.await(w.t.Context(), func(context.Context) error {
		if got := len(w.listEvents(event)); got < count {
			return fmt.Errorf("%d events %q, want %d", got, event, count)
		}
		return nil
	})
}

func (w *workshop) dismiss(team []*program) {
	w.t.Helper()
	left := len(w.listEvents("left"))
	for _, p := range team {
		p.input.Close()
	}
	w.awaitEvents("left", left+len(team))
}

func (r *ring) awaitGroup(name string, isReached func(*pb.Group) bool) (g *pb.Group) {
	r.t.Helper()
	read := r.nodes[0].ReadGroup
	if r.h.cluster == nil { // under Wine, only mqadmin can reach the node
		read = r.nodes[0].Group
	}
	r.await(r.t.Context(), func(ctx context.Context) (err error) {
		if g, err = read(ctx, name); err == nil && !isReached(g) {
			err = fmt.Errorf("unexpected figures: %v", g)
		}
		return err
	})
	return g
}

func (w *workshop) runAdmin(command string) {
	w.t.Helper()
	mustRun(w.t.Context(), w.t, w.nodes[0], strings.Fields(command)...)
}

func (w *workshop) publishPoison(name string) {
	host, port, _ := strings.Cut(w.nodes[0].MQTT, ":")
	const script = `import paho.mqtt.publish as p
p.single(%q, "poison", 1, hostname=%q, port=%s, auth={"username": %q, "password": %q}, tls={"ca_certs": %q})
print("acked poison")`
	<-w.startProgram(w.python, "-c", fmt.Sprintf(script, name, host, port, installation.User, installation.Password, w.h.cluster.CAFile())).exited
}

// TestSystemWorkQueue has producers that are three times as fast as the workers. One worker hangs, one job is poison, all workers are
// replaced, and each node restarts. The poison has QoS 1, because Paho forgets a QoS 2 message before it hands it to the application.
func TestSystemWorkQueue(t *testing.T) {
	t.Parallel()
	const limit, returned = 40, 5 * 8                           // for each node; the windows of all workers
	ctx, w := t.Context(), newWorkshop(t, "overflow_wait = 1m") // Paho 1.6 would take a refusal for a success
	w.runAdmin(fmt.Sprint("group add name=g topic=jobs delivery-limit=3 ack-timeout=3s max-messages=", limit))
	first := w.startTeam("worker", "first")
	w.startProgram(w.python, "testdata/jobs.py", "hung", "hung", "4", w.nodes[1].MQTT)
	w.awaitEvents("ready", 5)
	producers, longest := w.startTeam("producer", "p"), int64(0)
	watch := func(isReached func(*pb.Group) bool) {
		t.Helper()
		w.awaitGroup("g", func(g *pb.Group) bool {
			longest = max(longest, g.GetWaiting())
			return isReached(g)
		})
	}
	watch(func(g *pb.Group) bool { return g.GetDead() > 0 && g.GetMembers() == 4 })
	w.runAdmin("group set name=g ack-timeout=1m") // the hung worker is gone, and a busy machine can stall a healthy one for 3 s
	w.checkRates()
	w.publishPoison("jobs")
	// The workers do not repeat an UNSUBSCRIBE, so the poison must not end their connections any more.
	watch(func(*pb.Group) bool {
		return slices.ContainsFunc(w.listDeadLetters(), func(d *pb.GroupJob) bool { return string(d.GetPayload()) == "poison" })
	})
	watch(func(g *pb.Group) bool { return g.GetOnlineMembers() == 4 })
	w.dismiss(first)
	watch(func(g *pb.Group) bool { return g.GetInFlight() == 0 && g.GetWaiting() >= limit })
	for _, p := range first {
		p.kill()
	}
	w.startTeam("worker", "second")
	w.awaitEvents("ready", 9)
	for range repeat(*restarts) {
		for _, n := range w.nodes {
			mustRun(ctx, t, n, "node", "safe-to-stop", "--wait", "--timeout", patience.String())
			if err := n.Stop(patience); err != nil {
				t.Fatal(err)
			}
			w.awaitEvents("done", len(w.listEvents("done"))+20)
			w.start(ctx, n)
			w.awaitCopies(ctx)
			w.changeAccounts(ctx)
			watch(func(g *pb.Group) bool { return g.GetOnlineMembers() == 4 })
		}
	}
	w.dismiss(producers)
	w.runAdmin("group wait name=g --empty --timeout 1m")
	if t.Logf("the longest backlog had %d jobs", longest); longest > 2*limit+returned {
		t.Errorf("the limit is %d on each node", limit)
	}
	w.checkJobs()
}

func (w *workshop) checkRates() {
	if *steady == 0 {
		return
	}
	time.Sleep(*steady)
	g := w.awaitGroup("g", func(*pb.Group) bool { return true })
	for event, reported := range map[string]float64{"acked": g.GetInRate(), "done": g.GetOutRate()} {
		recent := w.listEvents(event)
		maps.DeleteFunc(recent, func(_ string, at []time.Time) bool { return time.Since(at[0]) > 10*time.Second })
		rate := float64(len(recent)) / 10
		if w.t.Logf("%s: %.1f a second, reported as %.1f", event, rate, reported); math.Abs(reported-rate) > rate/10 {
			w.t.Error("the rates differ by more than 10 %")
		}
	}
}

func (w *workshop) listDeadLetters() []*pb.GroupJob {
	var letters pb.ShowDeadLettersResponse
	shown := []byte(w.nodes[1].Admin(w.t.Context(), "dead-letter", "show", "group=g", "--format", "api").Stdout)
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(shown, &letters); err != nil {
		w.t.Fatal(err)
	}
	return letters.GetDeadLetters()
}

func (w *workshop) checkJobs() {
	acked, done := w.listEvents("acked"), w.listEvents("done")
	dead := map[string]int{}
	for _, d := range w.listDeadLetters() {
		job := string(d.GetPayload())
		// The poison ends the connections of the first team, possibly before a worker has read the job that follows it.
		isUnread := len(done[job]) == 0 && strings.HasPrefix(d.GetMember(), "first")
		if d.GetReason() == "unconfirmed" && (len(done[job]) == 1 || isUnread) {
			dead[job]++
			delete(done, job)
			continue
		}
		if dead[job]++; job == "poison" && d.GetAttempts() != 3 || job != "poison" && d.GetMember() != "hung" {
			w.t.Errorf("unexpected dead letter: %v", d)
		}
	}
	for job := range acked {
		if len(done[job])+dead[job] != 1 {
			w.t.Errorf("%s was done %d times, and has %d dead letters", job, len(done[job]), dead[job])
		}
	}
	w.t.Logf("%d acknowledged, %d done, %d dead, %d failed", len(acked), len(done), len(dead), len(w.listEvents("failed")))
	w.awaitGroup("g", func(g *pb.Group) bool {
		return g.GetAccepted() == uint64(len(acked)) && g.GetCompleted() == uint64(len(done)) && g.GetDead() == uint64(len(dead)) && g.GetDropped() == 0
	})
}
