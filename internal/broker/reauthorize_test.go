package broker

import (
	"context"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// strict allows bob all subscriptions. It refuses ann the secret ones, and renames the shared ones.
type strict struct{}

func (strict) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	if s.Client.Username != "ann" {
		return nil, hook.Allow()
	}
	m := &hook.SubscribeModifiers{}
	for _, sub := range s.Subscriptions {
		t := hook.TopicModifier{Subscription: sub}
		switch sub.Filter {
		case "secret":
			t.Refuse = packet.NotAuthorized
		case "common":
			t.Subscription.Filter = "of/ann"
		}
		m.Topics = append(m.Topics, t)
	}
	return m, hook.Allow()
}

func (strict) AuthOnPublish(context.Context, *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, hook.Allow()
}

// session reauthorize removes the subscriptions that the plugins now refuse and replaces those that
// they change, in the routing too.
func TestReauthorize(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = on")
		if err := b.hooks.Attach("strict", strict{}); err != nil {
			t.Fatal(err)
		}
		c := enter(t, b, "c", packet.Connect{CleanStart: true, Username: "bob", HasUsername: true})
		for _, f := range []string{"secret", "common", "free"} {
			c.subscribe(f)
		}
		id := message.SessionID{ClientID: "c"}
		for _, tc := range []struct {
			user              string
			removed, replaced []string
			left              []string
		}{
			{"bob", nil, nil, []string{"common", "free", "secret"}},
			{"ann", []string{"secret"}, []string{"common"}, []string{"free", "of/ann"}},
			{"ann", nil, nil, []string{"free", "of/ann"}},
		} {
			removed, replaced, err := b.sessions.Reauthorize(t.Context(), id, tc.user)
			if err != nil {
				t.Fatal(err)
			}
			var left []string
			for _, s := range b.router.Subscriptions(id) {
				left = append(left, s.Filter)
			}
			slices.Sort(left)
			if d := cmp.Diff([][]string{tc.removed, tc.replaced, tc.left}, [][]string{removed, replaced, left}); d != "" {
				t.Errorf("as %s: %s", tc.user, d)
			}
		}
		pub := enter(t, b, "pub", packet.Connect{CleanStart: true})
		for _, topic := range []string{"secret", "common", "of/ann"} {
			pub.publish(topic)
		}
		if p, ok := c.read().(*packet.Publish); !ok || p.Topic != "of/ann" {
			t.Errorf("the client got %+v", p)
		}
	})
}
