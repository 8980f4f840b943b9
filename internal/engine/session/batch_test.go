package session

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// topicGuard allows the topic "open" until it is closed, and counts the questions.
type topicGuard struct {
	hook.Permit
	asked    atomic.Int64
	isClosed atomic.Bool
}

func (g *topicGuard) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	g.asked.Add(1)
	if p.Topic != "open" || g.isClosed.Load() {
		return nil, hook.Pass()
	}
	return nil, hook.Allow()
}

type byTopicGuard struct{ *topicGuard }

func (byTopicGuard) DecidesByTopic() {}

// closingGuard ends the permission while the reader waits for it.
type closingGuard struct{ byTopicGuard }

func (closingGuard) Waits(p hook.Point) bool { return p == hook.PointOnPublish }

func (g closingGuard) OnPublish(*hook.Publish) { g.isClosed.Store(true) }

func TestBurstIsAuthorizedOncePerTopic(t *testing.T) {
	const ok, refused = packet.NoMatchingSubscribers, packet.NotAuthorized
	topics := []string{"open", "open", "secret", "secret", "open"}
	for _, tt := range []struct {
		name   string
		plugin func(*topicGuard) any
		want   []packet.Reason
		asked  int64
	}{
		{"by topic", func(g *topicGuard) any { return byTopicGuard{g} }, []packet.Reason{ok, ok, refused, refused, ok}, 3},
		{"any other plugin", func(g *topicGuard) any { return g }, []packet.Reason{ok, ok, refused, refused, ok}, 5},
		{"after a wait", func(g *topicGuard) any { return closingGuard{byTopicGuard{g}} }, []packet.Reason{ok, refused, refused, refused, refused}, 5},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n, plugins, guard := newNode(t, sockets), hook.New(hook.Options{}), &topicGuard{}
			if err := plugins.Attach("guard", tt.plugin(guard)); err != nil {
				t.Fatal(err)
			}
			n.info.Chain = plugins.Default()
			pub := n.join(5, &packet.Connect{ClientID: "p", CleanStart: true})
			var burst []byte
			for i, name := range topics {
				burst = packet.AppendPublish(burst, packet.V5, &packet.Publish{Topic: name, QoS: 1, PacketID: uint16(i + 1)})
			}
			if _, err := pub.nc.Write(burst); err != nil {
				t.Fatal(err)
			}
			for i, want := range tt.want {
				if a := expect[*packet.Ack](pub); a.Reason != want {
					t.Errorf("message %d got %v, want %v", i+1, a.Reason, want)
				}
			}
			if got := guard.asked.Load(); got != tt.asked {
				t.Errorf("the plugin was asked %d times, want %d", got, tt.asked)
			}
			guard.isClosed.Store(true)
			pub.send(&packet.Publish{Topic: "open", QoS: 1, PacketID: 9})
			if a := expect[*packet.Ack](pub); a.Reason != refused {
				t.Errorf("the next burst got %v after the permission had ended", a.Reason)
			}
		})
	}
}
