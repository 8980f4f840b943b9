package simulation_test

import (
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// A laggard has a clean session on "#", and reads slowly or not at all. It stays with its node, so it vanishes when that fails. The checker
// knows nothing of it, and demands that all other clients are served as usual. A camera fills its queue.

const (
	cameraTopic = "jobs/camera"
	// A burst of frames exceeds the memory of a clean session.
	burstFrames, bursts = 70, 3
)

func (w *workload) addLaggards() {
	const user = "guest"
	w.runCommands(installation.AddUser(user), installation.Allow(user, "#"))
	rng := w.source(6)
	for _, n := range w.dataNodes() {
		cl := w.newClient("laggard-"+n.Name, 5, false)
		cl.User, cl.Window = user, 1
		cl.Work = pick(rng, time.Second, 10*time.Second, time.Hour)
		w.wg.Go(func() { w.lag(cl, n) })
	}
	camera := w.addPublisher("camera", w.anyNode(rng), true)
	camera.ownTopic = cameraTopic
}

func (w *workload) lag(cl *simulation.Client, n *simulation.Node) {
	defer cl.Drop()
	for ; !w.over(); time.Sleep(500 * time.Millisecond) {
		if cl.Connected() != nil {
			continue
		}
		cl.Forget()
		if _, err := cl.Connect(n); err == nil && cl.Subscribe("#", 1) != nil {
			cl.Drop()
		}
	}
}

// film sends a burst at once, and the others at any time.
func (p *publisher) film() {
	_, _ = p.dial(p.Connect) // the loop tries again
	for next := time.Now(); !p.w.over(); pause(p.rng, 20*time.Millisecond) {
		switch {
		case p.Connected() == nil || p.isStuck():
			p.move()
			if _, err := p.dial(p.Connect); err != nil {
				pause(p.rng, time.Second)
			}
		case p.Open() < 4 && len(p.sent) < bursts*burstFrames && !time.Now().Before(next):
			p.sent = append(p.sent, p.Publish(cameraTopic, fmt.Sprintf("%s%04d", simulation.FramePrefix, len(p.sent)), 1, false))
			if len(p.sent)%burstFrames == 0 {
				next = time.Now().Add(between(p.rng, time.Second, 40*time.Second))
			}
		}
	}
}
