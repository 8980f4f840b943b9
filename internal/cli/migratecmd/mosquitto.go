package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// findForbidden returns the filters of the sessions to which mosquitto does not let this login subscribe. Its ACL file allows every
// subscription, so this finds only the refusals of plugins.
func (s *source) findForbidden(ctx context.Context, list []*session) (map[string]bool, error) {
	c, err := s.connect(ctx, func(*packet.Publish) {})
	if err != nil {
		return nil, err
	}
	defer c.disconnect()
	const noRetained = 2
	forbidden := map[string]bool{}
	for _, one := range list {
		for _, sub := range one.subs {
			if _, isChecked := forbidden[sub.Filter]; isChecked {
				continue
			}
			_, filter, _ := topic.SplitShare(sub.Filter) // a member of the group would take jobs
			probe := message.Subscription{Filter: s.o.stripPrefix + filter}
			if c.Version == packet.V5 {
				probe.RetainHandling = noRetained
			}
			reasons, err := c.request(ctx, &packet.Subscribe{PacketID: c.nextID(), Subscriptions: []message.Subscription{probe}})
			if err != nil {
				return nil, err
			}
			forbidden[sub.Filter] = slices.ContainsFunc(reasons, packet.Reason.Failed)
		}
	}
	return forbidden, nil
}

// checkPermissions returns an error if there is a sign that mosquitto would delete messages instead of sending them.
func (m *queueMove) checkPermissions() error {
	for _, sub := range m.session.subs {
		if m.forbidden[sub.Filter] {
			return fmt.Errorf("this login may not read %q, so mosquitto would delete the messages; allow it to read all topics", sub.Filter)
		}
	}
	if errors.Is(m.in.doubt, errWithheld) {
		return errors.New("mosquitto has withheld retained messages from this login, so it might delete queued ones; " +
			"allow the login to read all topics, or use --only=sessions if it already may")
	}
	return nil
}

// emptyMosquitto connects until a connection brings nothing. mosquitto sends the head of a queue before it reads any packet.
func (m *queueMove) emptyMosquitto(ctx context.Context) error {
	m.contents = contentCounts{}
	defer func() {
		m.distinct.addQueue(m.contents, len(m.session.listGroups()) > 0)
		m.contents = nil
	}()
	for {
		r := relay{limit: math.MaxInt64}
		if err := m.runRelay(ctx, &r); err != nil || r.taken == 0 {
			return err
		}
	}
}

// checkMountPoint returns an error for a topic that matches a subscription only without its first levels.
func (s *session) checkMountPoint(name string) error {
	for rest, hasMore := name, true; hasMore; _, rest, hasMore = strings.Cut(rest, "/") {
		isMatch := slices.ContainsFunc(s.subs, func(sub message.Subscription) bool {
			_, filter, _ := topic.SplitShare(sub.Filter)
			return topic.Match(filter, rest)
		})
		if isMatch && rest != name {
			return fmt.Errorf("the topic %q matches no subscription in --clients; add one, or use --strip-prefix=%s if that is a mount_point",
				name, strings.TrimSuffix(name, rest))
		}
		if isMatch {
			break
		}
	}
	return nil
}
