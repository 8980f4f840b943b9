package cluster

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// leaveAt opens a session of ann with an expiry of an hour. It ends the connection while the node's wall clock shows at.
func (n *node) leaveAt(t *testing.T, at time.Time, witness *node) session.RegisterRequest {
	t.Helper()
	if err := witness.AwaitCaughtUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	r := durable("device")
	r.Expiry, r.User = 3600, message.User{Name: "ann", Named: true}
	reg := n.register(t, r)
	n.OnConnectionEnded(t.Context(), session.ConnectionEnd{ID: r.ID, Epoch: reg.Epoch, Durable: true, Expiry: r.Expiry, At: at})
	n.AwaitRecordedEnds(context.Background())
	if err := witness.meta.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	witness.awaitCorrection(t, r.ID)
	return r
}

// awaitCorrection waits until the node has noticed that the time of a disconnect differs from its steady clock.
func (n *node) awaitCorrection(t *testing.T, id message.SessionID) {
	t.Helper()
	await(t, "the disconnect is observed", func() error {
		if s, _ := n.meta.Session(id); n.absences.findStart(s).Equal(time.UnixMilli(s.OfflineSince)) {
			return errors.New("no correction")
		}
		return nil
	})
}

func TestSessionSurvivesACorrectedClock(t *testing.T) {
	n := start(t, "a@127.0.0.1", cookie)
	r := n.leaveAt(t, time.Now().Add(-24*time.Hour), n)
	if err := n.CheckReservation(t.Context(), r.ID, message.User{Name: "eve", Named: true}); !errors.Is(err, session.ErrReserved) {
		t.Errorf("another user got %v", err)
	}
	if !n.register(t, r).Present {
		t.Error("the session was not resumed")
	}
}

func TestSessionOfAStoppedNodeExpiresByTheSteadyClock(t *testing.T) {
	a, b := startTwo(t)
	r := b.leaveAt(t, time.Now().Add(-2*time.Hour), a)
	b.stop()
	s, _ := a.meta.Session(r.ID)
	if a.isExpired(t.Context(), s) {
		t.Error("the session expired at once, because the clock of its owner was behind")
	}
	a.steadyOffset.Store(int64(time.Hour + time.Second))
	if !a.isExpired(t.Context(), s) {
		t.Error("the session outlasts its expiry")
	}
}

// A node that has started after the disconnect knows only the recorded time.
func TestOwnerIsAskedForItsClock(t *testing.T) {
	a, b := startTwo(t)
	s := &state.Session{Owner: b.cfg.Self, Durable: true, Expiry: 3600, OfflineSince: time.Now().Add(-2 * time.Hour).UnixMilli()}
	await(t, "the link is up", func() error {
		if _, isKnown := a.readClockOf(t.Context(), s.Owner); !isKnown {
			return errors.New("no answer")
		}
		return nil
	})
	if !a.isExpired(t.Context(), s) {
		t.Error("the session has not expired, although the clocks agree")
	}
	b.wallOffset.Store(int64(-2 * time.Hour))
	await(t, "the owner's clock keeps the session", func() error { // an answer can be too late on a busy machine
		if a.isExpired(t.Context(), s) {
			return errors.New("expired")
		}
		return nil
	})
}

func TestEndedAbsencesAreForgotten(t *testing.T) {
	var a absences
	s := &state.Session{Durable: true, Expiry: 60, OfflineSince: 1}
	a.noteDisconnect(s, time.Now())
	a.prune(func(message.SessionID) (*state.Session, bool) { return s, true })
	if len(a.corrected) != 1 {
		t.Error("the absence of an offline session was forgotten")
	}
	a.prune(func(message.SessionID) (*state.Session, bool) { return &state.Session{}, true })
	if len(a.corrected) != 0 {
		t.Error("the absence of a connected session is kept")
	}
}
