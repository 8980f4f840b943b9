package meta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func someSubs(n, size int) []message.Subscription {
	subs := make([]message.Subscription, n)
	for i := range subs {
		subs[i] = message.Subscription{Filter: fmt.Sprintf("%05d/%s", i, strings.Repeat("x", size)), QoS: 1}
	}
	return subs
}

func filters(subs []message.Subscription) (out []string) {
	for _, s := range subs {
		out = append(out, s.Filter)
	}
	return out
}

// TestManyLongFilters: one client of a follower subscribes to 6 MB of filters, more than the port
// of the leader accepts in one message.
func TestManyLongFilters(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	nodes := cluster(t, 3)
	lead := leaderOf(t, nodes)
	f := except(nodes, lead)[0]
	r := mustRegister(t, f, durable("big"), Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	subs := someSubs(100, 60_000)
	if existed, _, err := f.store.Subscribe(ctx, sid("big"), r.Epoch, subs, Options{}); err != nil || len(existed) != len(subs) || slices.Contains(existed, true) {
		t.Fatalf("existed: %d of %d, %v", len(existed), len(subs), err)
	}
	if _, err := f.store.Register(ctx, durable("other"), Options{}); err != nil {
		t.Fatal("another client of that node: ", err)
	}
	existed, _, err := f.store.Unsubscribe(ctx, sid("big"), r.Epoch, filters(subs), Options{})
	if err != nil || len(existed) != len(subs) || slices.Contains(existed, false) {
		t.Fatalf("existed: %d of %d, %v", len(existed), len(subs), err)
	}
	last, err := lead.store.raftNode.log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := range last {
		var l raft.Log
		if err := lead.store.raftNode.log.GetLog(i+1, &l); err == nil && len(l.Data) > 2*maxBatchBytes {
			t.Errorf("entry %d has %d bytes", l.Index, len(l.Data))
		}
	}
}

// TestPartsOfLargeSessions: whenever a client changes many subscriptions, commands of other clients
// are applied in between.
func TestPartsOfLargeSessions(t *testing.T) {
	n := cluster(t, 1)[0]
	subs := someSubs(2*state.MaxFilters+500, 3)
	for name, end := range map[string]func(message.Epoch) error{
		"UNSUBSCRIBE": func(e message.Epoch) error {
			_, _, err := n.store.Unsubscribe(t.Context(), sid("c"), e, filters(subs), Options{})
			return err
		},
		"clean start": func(message.Epoch) error {
			_, err := n.store.Register(t.Context(), RegisterRequest{ID: sid("c"), CleanStart: true}, Options{})
			return err
		},
		"end of the session": func(e message.Epoch) error {
			_, err := n.store.EndRegistration(t.Context(), EndRegistrationRequest{ID: sid("c"), Epoch: e})
			return err
		},
		"end of a session that was resumed without expiry": func(message.Epoch) error {
			r := mustRegister(t, n, RegisterRequest{ID: sid("c")}, Options{})
			_, err := n.store.EndRegistration(t.Context(), EndRegistrationRequest{ID: sid("c"), Epoch: r.Epoch})
			return err
		},
		"takeover of a session that was resumed without expiry": func(message.Epoch) error {
			mustRegister(t, n, RegisterRequest{ID: sid("c")}, Options{})
			mustRegister(t, n, durable("c"), Options{})
			return nil
		},
		"expiry": func(e message.Epoch) error {
			_, err := n.store.DeleteSession(t.Context(), sid("c"), e)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := mustRegister(t, n, durable("c"), Options{})
			if _, _, err := n.store.Subscribe(t.Context(), sid("c"), r.Epoch, subs, Options{}); err != nil {
				t.Fatal(err)
			}
			if err := end(r.Epoch); err != nil {
				t.Fatal(err)
			}
			if left := n.store.Subscriptions(sid("c")); len(left) > 0 {
				t.Errorf("%d subscriptions are left", len(left))
			}
			n.rec.mu.Lock()
			defer n.rec.mu.Unlock()
			added, removed := 0, 0
			for _, e := range n.rec.events {
				if c, ok := e.(state.SubscriptionsChanged); ok {
					added, removed = added+len(c.Added), removed+len(c.Removed)
					if len(c.Added) > state.MaxFilters || len(c.Removed) > state.MaxFilters {
						t.Errorf("one command added %d and removed %d", len(c.Added), len(c.Removed))
					}
				}
			}
			n.rec.events = nil
			if added != len(subs) || removed != len(subs) {
				t.Errorf("%d added, %d removed, want %d each", added, removed, len(subs))
			}
		})
	}
}

func TestCommandTooLarge(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	n := cluster(t, 1)[0]
	m := &message.Message{Topic: "t", Payload: make([]byte, maxCommand)}
	if _, err := n.store.SetRetained(t.Context(), m, Options{}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("retaining %d bytes: %v", len(m.Payload), err)
	}
	m.Payload = m.Payload[:MaxRetainedSize-m.Size()+len(m.Payload)]
	if _, err := n.store.SetRetained(t.Context(), m, Options{}); err != nil {
		t.Errorf("retaining a message of size %d: %v", m.Size(), err)
	}
	if err := n.store.ChangeSettings(t.Context(), map[string]string{"k": strings.Repeat("v", maxCommand)}, nil); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a setting of %d bytes: %v", maxCommand, err)
	}
	file := state.NewCommand(&metapb.Provision{})
	if checkSize(file, maxProvision) != nil || !errors.Is(checkSize(file, maxProvision+1), ErrTooLarge) {
		t.Errorf("the limit of an operator's file is not %d bytes", maxProvision)
	}
}

// TestHopelessCommands: commands without an effect take the place of those that no log can hold, so that
// later ones follow without a gap.
func TestHopelessCommands(t *testing.T) {
	p := newProposer(&Config{NodeID: 1, Incarnation: 1, MaxOverlay: 10, Logger: slog.New(slog.DiscardHandler)}, new(clock))
	p.setVerified()
	retain := func(b []byte) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_SetRetained{SetRetained: &metapb.SetRetained{Message: b}}}
	}
	p.prependJournalled([]*op{{cmd: retain(make([]byte, maxCommand+1)), withoutQuorum: true, journalled: true}})
	done := make(chan state.Result, 1)
	bad := &op{done: done, cmd: &metapb.Command{Op: &metapb.Command_DeleteRetained{DeleteRetained: &metapb.DeleteRetained{Topic: "\xff"}}}}
	for _, o := range []*op{{cmd: retain([]byte("a"))}, bad, {cmd: retain([]byte("b"))}} {
		if err := p.enqueue(o); err != nil {
			t.Fatal(err)
		}
	}
	b := p.takeBatch(1)
	if len(b.commands) != 4 {
		t.Fatalf("%d commands are handed out", len(b.commands))
	}
	for i, raw := range b.commands {
		if cmd, err := state.DecodeCommand(raw); err != nil || cmd.GetSequence() != uint64(i+1) || (cmd.GetTrimTombstones() != nil) != (i%2 == 0) {
			t.Errorf("command %d: %v, %v", i, cmd, err)
		}
	}
	if r := <-done; r.Err == nil {
		t.Error("who proposed it is told nothing")
	}
}

// TestStoppedRaftAnswers: a Raft instance that is stopped never answers some of the entries in its
// channel.
func TestStoppedRaftAnswers(t *testing.T) {
	tn := cluster(t, 1)[0]
	s := tn.store
	tn.crash()
	for range 20 {
		if err := s.raftNode.awaitFuture(s.raftNode.raft.ApplyLog(raft.Log{}, 0)); !errors.Is(err, raft.ErrRaftShutdown) {
			t.Fatal(err)
		}
	}
}

func TestRetryable(t *testing.T) {
	if err := fmt.Errorf("adding member 2: %w", raft.ErrEnqueueTimeout); !isRetryable(err) {
		t.Errorf("%v: nothing was begun, and it is not tried again", err)
	}
}

// TestMergeLargeSessions: sessions with more subscriptions than one command can have join a
// cluster, which already has one of them.
func TestMergeLargeSessions(t *testing.T) {
	net := newNetwork(t)
	a, b := net.node(1).start(), net.node(2).start()
	subs := someSubs(2*state.MaxFilters+500, 3)
	for _, id := range []string{"new", "known"} {
		r := mustRegister(t, b, durable(id), Options{})
		if _, _, err := b.store.Subscribe(t.Context(), sid(id), r.Epoch, subs, Options{}); err != nil {
			t.Fatal(err)
		}
	}
	r := mustRegister(t, a, durable("known"), Options{})
	own := subs[len(subs)-1]
	own.QoS = 2
	if _, _, err := a.store.Subscribe(t.Context(), sid("known"), r.Epoch, []message.Subscription{own}, Options{}); err != nil {
		t.Fatal(err)
	}
	b.join(t, a)
	for _, id := range []string{"new", "known"} {
		got := b.store.Subscriptions(sid(id))
		if len(got) != len(subs) {
			t.Fatalf("%s has %d of %d subscriptions", id, len(got), len(subs))
		}
		if last := got[len(got)-1]; id == "known" && last != own {
			t.Errorf("what the cluster had was replaced: %+v", last)
		}
	}
}
