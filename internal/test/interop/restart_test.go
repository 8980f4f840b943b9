package interop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// application is a typical client: it reconnects by itself, has a durable session, and publishes
// the messages of one topic on another one.
type application struct {
	name string
	// start returns why the application cannot run here, "" when it does. It ends with t.
	start func(t *testing.T, b *broker, e echo) string
}

// echo is the task of an application.
type echo struct{ id, from, to string }

// restarts is a broker with applications around it, and a client that talks to them.
type restarts struct {
	b       *broker
	p       peer
	running []string
}

func (r *restarts) connect(ctx context.Context) error {
	p, err := connectPaho5(ctx, r.b, "tcp", who{ID: "driver", Filter: "to/+", Durable: true})
	r.p = p
	return err
}

// TestSystemRestarts stops and kills the broker under real applications. All must return, with their
// subscriptions and the messages that were published meanwhile.
func TestSystemRestarts(t *testing.T) {
	const wait = 3 * patience // Node-RED alone takes seconds to start
	r := &restarts{b: startBroker(t)}
	ctx, cancel := context.WithTimeout(t.Context(), wait)
	defer cancel()
	if err := r.connect(ctx); err != nil {
		t.Fatal(err)
	}
	for _, a := range applications() {
		t.Run("start/"+a.name, func(s *testing.T) {
			e := echo{id: "app-" + a.name, from: "from/" + a.name, to: "to/" + a.name}
			if why := a.start(t, r.b, e); why != "" {
				s.Skip(why)
			}
			// Retained, it waits until the application has subscribed.
			if err := r.p.Publish(ctx, received{Topic: e.from, Payload: "start", QoS: 1, Retain: true}); err != nil {
				s.Fatal(err)
			}
			r.running = append(r.running, a.name)
		})
	}
	r.await(ctx, t, []string{"start"})
	for _, stage := range []struct {
		name string
		end  func() error
	}{
		{"at first", nil},
		{"after a stop", func() error { return r.b.node.Stop(patience) }},
		{"after a kill", func() error { r.b.node.Kill(); return nil }},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		defer cancel()
		if stage.end != nil {
			r.restart(ctx, t, stage.end)
		}
		begin := time.Now()
		r.exchange(ctx, t, stage.name)
		t.Logf("%s: %d applications answered after %v", stage.name, len(r.running), time.Since(begin).Round(time.Millisecond))
	}
}

func (r *restarts) restart(ctx context.Context, t *testing.T, end func() error) {
	t.Helper()
	if err := end(); err != nil {
		t.Fatal(err)
	}
	r.p.Drop()
	if err := r.b.node.Start(ctx); err != nil {
		t.Fatal(err)
	}
	if err := poll.Await(ctx, func() error { return r.connect(ctx) }); err != nil {
		t.Fatal(err)
	}
}

// exchange sends each application some messages and expects each of them back.
func (r *restarts) exchange(ctx context.Context, t *testing.T, stage string) {
	t.Helper()
	var texts []string
	for i := range 10 {
		texts = append(texts, fmt.Sprintf("%s, message %d", stage, i))
		for _, name := range r.running {
			if err := r.p.Publish(ctx, received{Topic: "from/" + name, Payload: texts[i], QoS: byte(1 + i%2)}); err != nil {
				t.Fatalf("%s: publishing to %s: %v", stage, name, err)
			}
		}
	}
	r.await(ctx, t, texts)
}

// await reads messages until each application has sent all texts. Others are of an earlier stage:
// an application repeats messages without an acknowledgement.
func (r *restarts) await(ctx context.Context, t *testing.T, texts []string) {
	t.Helper()
	missing := map[string]bool{}
	for _, name := range r.running {
		for _, text := range texts {
			missing[name+": "+text] = true
		}
	}
	for len(missing) > 0 {
		m, err := r.p.Next(ctx)
		if err != nil {
			t.Fatalf("%v; did not come: %q", err, slices.Sorted(maps.Keys(missing)))
		}
		key := strings.TrimPrefix(m.Topic, "to/") + ": " + m.Payload
		if !missing[key] && m.Payload != "start" && slices.Contains(texts, m.Payload) {
			t.Errorf("%s came twice", key)
		}
		delete(missing, key)
	}
}
