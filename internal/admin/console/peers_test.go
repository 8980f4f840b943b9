package console

import (
	"context"
	"errors"
	"math"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin"
)

// partner is the other node of a pair.
type partner struct {
	inprocgrpc.Channel
	isDown atomic.Bool
}

func newPartner(c *Console) *partner {
	p := &partner{}
	RegisterGRPC(&p.Channel, c.Operations, c.Recorder)
	return p
}

func (*partner) Names() []string { return []string{"partner"} }

func (p *partner) Conn(context.Context, string) (grpc.ClientConnInterface, error) {
	if p.isDown.Load() {
		return nil, errors.New("no link")
	}
	return &p.Channel, nil
}

// onPartner runs a test on the console of a node that has learnt of the slow copy from its runner.
func onPartner(t *testing.T, name string, test func(t *testing.T, v *visitor, a *slowCopy, id url.Values, crash func())) {
	t.Helper()
	inSlowCopy(t, func(t *testing.T, runner *Console, a *slowCopy, id url.Values) {
		c, link := newConsole(a, keyRing(), 1), newPartner(runner)
		c.Operations = NewOperations(name, link)
		defer c.Operations.Close()
		ctx, cancel := context.WithCancel(t.Context())
		var sharing sync.WaitGroup
		defer sharing.Wait()
		defer cancel()
		sharing.Go(func() { c.Operations.Run(ctx, c.Connect(admin.Identity{}, "")) })
		c.Operations.Wake()
		time.Sleep(5 * time.Second)
		test(t, enter(t, c, "boss"), a, id, func() {
			link.isDown.Store(true)
			runner.Operations.Close()
			time.Sleep(time.Minute)
		})
	})
}

func TestAnotherNodeShowsAndStopsALongAction(t *testing.T) {
	onPartner(t, "n1", func(t *testing.T, v *visitor, a *slowCopy, id url.Values, _ func()) {
		_, page := v.page("")
		expectOnPage(t, page, "12 of 20", "on n2")
		_, page = v.post("group/copy", url.Values{continuesField: id["id"]})
		expectOnPage(t, page, "This action is running again")
		v.post("operations/stop", id)
		time.Sleep(10 * time.Minute)
		_, page = v.page("")
		if expectOnPage(t, page, "The action was stopped", "8 messages would be copied"); a.copied.Load() != 12 {
			t.Errorf("%d messages were copied", a.copied.Load())
		}
		v.post("operations/dismiss", id)
		time.Sleep(time.Minute)
		if _, page = v.page(""); strings.Contains(page, "Copying messages") {
			t.Error("the result has come back")
		}
	})
}

func TestInterruptedActionContinuesOnce(t *testing.T) {
	for _, name := range []string{"n1", "n2"} { // the latter is the runner after its restart
		onPartner(t, name, func(t *testing.T, v *visitor, a *slowCopy, id url.Values, crash func()) {
			crash()
			_, page := v.page("")
			expectOnPage(t, page, "interrupted at about 12 of 20", "8 messages would be copied", ">Continue<")
			v.post("group/copy", url.Values{continuesField: id["id"]})
			_, page = v.post("group/copy", url.Values{continuesField: id["id"], "seen_nonce": {"another tab"}})
			expectOnPage(t, page, "This action is running again")
			time.Sleep(10 * time.Minute)
			_, page = v.page("")
			if expectOnPage(t, page, "8 messages were copied."); strings.Contains(page, "interrupted") || a.copied.Load() != 20 {
				t.Errorf("%d messages were copied:\n%s", a.copied.Load(), page)
			}
		})
	}
}

func TestContinuingAsksIfItMayRepeatWork(t *testing.T) {
	onPartner(t, "n1", func(t *testing.T, v *visitor, a *slowCopy, id url.Values, crash func()) {
		crash()
		a.forgets.Store(true)
		_, page := v.post("group/copy", url.Values{continuesField: id["id"]})
		expectOnPage(t, page, "would be done again")
		expectOnPage(t, v.confirm("group/copy", page), "The action has begun")
	})
}

func TestContinuingACopyAsksWhileANodeIsDown(t *testing.T) {
	for _, isTakenOver := range []bool{false, true} {
		onPartner(t, "n1", func(t *testing.T, v *visitor, a *slowCopy, id url.Values, crash func()) {
			a.lacksNode.Store(!isTakenOver)
			a.readsSecondCopy.Store(isTakenOver)
			crash()
			_, page := v.post("group/copy", url.Values{continuesField: id["id"]})
			time.Sleep(10 * time.Minute)
			if expectOnPage(t, page, "only if you know that n2 is off", "twice"); a.copied.Load() != 12 {
				t.Fatalf("%d messages were copied before the answer", a.copied.Load())
			}
			expectOnPage(t, v.confirm("group/copy", page), "The action has begun")
		})
	}
}

func TestOwnChartsAreFilledFromThePartner(t *testing.T) {
	other := newConsole(&api{}, keyRing(), 1)
	other.Recorder.record(endOfStep(3), histories{"n1": gauge(1, 2, 3, 4)})
	c := newRecorder(&memoryFile{})
	c.Peers = newPartner(other)
	c.record(endOfStep(6), histories{"n1": gauge(7)})
	c.fillOwnGaps(t.Context(), "n1")
	got := c.tracks["n1"]
	values := got.Values["m"]
	if got.First != stepOf(endOfStep(0)) || len(values) != 7 || values[3] != 4 || !math.IsNaN(float64(values[4])) || values[6] != 7 {
		t.Errorf("got %+v", got)
	}
}
