package simulation_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

const day = 24 * time.Hour

// timeScene has one of everything that expires or waits, on the second node of the pair. All of it is due a minute after began.
type timeScene struct {
	*workQueue
	a, b            *simulation.Node
	began           time.Time
	watcher, worker *simulation.Client
}

func newTimeScene(c *simulation.Cluster) timeScene {
	awaitCopies(c)
	s := timeScene{workQueue: &workQueue{Cluster: c}, a: c.Nodes[0], b: c.Nodes[1]}
	s.key.Name, s.key.Filter = "g", "jobs"
	s.declare(groupRules{RetryDelay: time.Minute})
	s.watcher = connect(c, "watcher", 5, true, s.a)
	subscribe(c, s.watcher, "will", 1)
	for id, filter := range map[string]string{"reader": "t", "member": "$share/h/t"} {
		cl := connect(c, id, 5, true, s.b)
		subscribe(c, cl, filter, 2)
		cl.Disconnect()
	}
	brief, device := c.Client("brief", 5, true), c.Client("device", 5, true)
	brief.Expiry, device.Will = 60, &packet.Will{Topic: "will", Payload: []byte("offline"), QoS: 1, Delay: 60}
	for _, cl := range []*simulation.Client{brief, device} {
		_, err := cl.Connect(s.b)
		s.must(err)
	}
	s.worker = s.newWorker("worker", true, 0)
	s.worker.Fails = failAlways
	s.join(s.worker, s.b)
	pub := connect(c, "pub", 5, false, s.a)
	pub.Lifetime, s.began = 60, time.Now()
	publish(c, pub, "t", "m", 2, true)
	s.produce(s.b, 2, "job")
	brief.Disconnect()
	device.Drop()
	time.Sleep(2 * time.Second)
	return s
}

// describe lists what has expired or has become due.
func (s timeScene) describe() (passed []string) {
	p := s.b.Parts()
	_, hasSession := p.Queues.Info(message.SessionID{ClientID: "brief"})
	late := connect(s.Cluster, "late", 5, false, s.b)
	subscribe(s.Cluster, late, "t", 0)
	time.Sleep(100 * time.Millisecond)
	expired := s.Losses()
	for _, c := range []struct {
		name      string
		hasPassed bool
	}{
		{"session", !hasSession},
		{"retained", len(late.Got()) == 0},
		{"message", expired[simulation.Lost{Client: "reader", Reason: "expired"}] > 0},
		{"job", expired[simulation.Lost{Reason: "expired"}] > expired[simulation.Lost{Client: "reader", Reason: "expired"}]},
		{"retry", len(s.worker.Got()) > 1},
		{"will", len(s.watcher.Got()) > 0},
	} {
		if c.hasPassed {
			passed = append(passed, c.name)
		}
	}
	return passed
}

func (s timeScene) expectPassed(at time.Duration, want string) {
	s.T.Helper()
	mustResume(s.Cluster, s.worker, s.b)
	mustResume(s.Cluster, s.watcher, s.a)
	time.Sleep(time.Until(s.began.Add(at)))
	if got := strings.Join(s.describe(), " "); got != want {
		s.T.Errorf("after %v, the time has passed for %q, want %q\n%s", at, got, want, s.History.About(40))
	}
}

func TestTimePassesWhateverTheClocksSay(t *testing.T) {
	t.Parallel()
	const all = "session retained message job retry will"
	for _, by := range []time.Duration{day, -day} {
		for _, tc := range []struct {
			name        string
			clockErrors []time.Duration
			disturb     func(timeScene)
		}{
			{"the first node is wrong", []time.Duration{by}, func(timeScene) {}},
			{"the second node is wrong", []time.Duration{0, by}, func(timeScene) {}},
			{"both are corrected", []time.Duration{by, by}, func(s timeScene) {
				s.a.StepClock(-by)
				s.b.StepClock(-by)
			}},
			{"a step and a blackout", nil, func(s timeScene) {
				s.a.StepClock(by)
				s.b.StepClock(by)
				time.Sleep(2 * time.Second)
				s.a.PowerOff()
				s.b.PowerOff()
				mustStart(s.Cluster, s.a)
				mustStart(s.Cluster, s.b)
			}},
			{"a step while one node is down", nil, func(s timeScene) {
				s.b.Stop()
				s.b.StepClock(by)
				time.Sleep(30 * time.Second)
				mustStart(s.Cluster, s.b)
			}},
		} {
			t.Run(fmt.Sprint(tc.name, " by ", by), func(t *testing.T) {
				t.Parallel()
				o := pairWith("default_message_expiry", "7d")
				o.ClockErrors = tc.clockErrors
				bubble(t, o, func(c *simulation.Cluster) {
					s := newTimeScene(c)
					tc.disturb(s)
					s.expectPassed(59*time.Second, "")
					s.expectPassed(75*time.Second, all)
				})
			})
		}
	}
}

// A node that joins with data cannot take a later time, so the cluster takes its earlier one.
func TestClusterThatIsSetBackKeepsDataAndDoesNotStall(t *testing.T) {
	t.Parallel()
	o := pairWith("default_message_expiry", "7d")
	o.Spare, o.ClockErrors = 1, []time.Duration{0, 0, -day}
	bubble(t, o, func(c *simulation.Cluster) {
		s, slow := newTimeScene(c), c.Nodes[2]
		mustStart(c, slow)
		own := c.Client("own", 5, true)
		own.Expiry = 3600
		_, err := own.Connect(slow)
		s.must(err)
		own.Disconnect()
		s.must(slow.Join(s.a))
		s.expectPassed(59*time.Second, "")
		s.expectPassed(75*time.Second, "retry will")
		mustResume(c, own, s.a)
	})
}

func TestOperatorsSeeTheWallClock(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.ClockErrors = []time.Duration{-day, -day}
	bubble(t, o, func(c *simulation.Cluster) {
		s := newTimeScene(c)
		s.b.StepClock(day)
		time.Sleep(2 * time.Second)
		info, _ := s.b.Parts().Queues.Info(message.SessionID{ClientID: "brief"})
		if off := info.OfflineSince.Sub(s.began); off.Abs() > time.Second {
			t.Errorf("the time of the disconnect is wrong by %v", off)
		}
		for _, r := range s.b.Parts().Groups.Reports() {
			if off := r.NextRetry.Sub(s.began) - time.Minute; r.Key == s.key && off.Abs() > time.Second {
				t.Errorf("the time of the retry is wrong by %v", off)
			}
		}
		if log := c.History.About(1000); !strings.Contains(log, "the system clock has been set") {
			t.Errorf("the step was not logged:\n%s", log)
		}
	})
}

func TestBackupKeepsLifetimesAfterAStep(t *testing.T) {
	t.Parallel()
	o := pairWith()
	o.ClockErrors = []time.Duration{-day, -day}
	bubble(t, o, func(c *simulation.Cluster) {
		s := newTimeScene(c)
		s.a.StepClock(day)
		s.b.StepClock(day)
		time.Sleep(2 * time.Second)
		file, _ := mustSave(c, s.a, false)
		target := restoreIntoNew(c.T, file, pairWith())
		if _, ok := target.Nodes[0].Parts().Meta.Session(message.SessionID{ClientID: "brief"}); !ok {
			t.Error("the session has expired")
		}
		expect(target, connect(target, "reader", 5, true, target.Nodes[0]), "m")
		late := connect(target, "late", 5, false, target.Nodes[0])
		subscribe(target, late, "t", 1)
		expect(target, late, "m")
	})
}
