package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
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

const (
	sysPrefix = "$SYS/broker/"
	// maxUpdates limits the wait for an update whose figures fit together.
	maxUpdates = 5
)

// statistics are mosquitto's figures at one moment.
type statistics struct {
	isKnown bool
	// queued counts the stored messages that are not retained. A message in several queues counts once.
	queued         int64
	offlineClients int64
}

// sysWatcher follows mosquitto's statistics. Each update begins with the uptime, and has only the values that have changed.
type sysWatcher struct {
	updates chan struct{}

	mu     sync.Mutex // guards the fields below
	values map[string]string
	// isSkewed: the update has added a topic between its counts of stored and of retained messages, so only one includes it.
	isSkewed bool
}

func (w *sysWatcher) onMessage(m *packet.Publish) {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := strings.TrimPrefix(m.Topic, sysPrefix)
	_, isKnown := w.values[name]
	w.values[name] = string(m.Payload)
	switch {
	case m.Retain:
	case name == "uptime":
		w.isSkewed = false
		latch.Signal(w.updates)
	case !isKnown && !strings.HasPrefix(name, "load/") && !strings.HasPrefix(name, "clients/"):
		w.isSkewed = true
	}
}

func (w *sysWatcher) isMosquitto() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.HasPrefix(w.values["version"], "mosquitto")
}

func (w *sysWatcher) computeStatistics() statistics {
	w.mu.Lock()
	defer w.mu.Unlock()
	stored, storedErr := strconv.ParseInt(w.values["messages/stored"], 10, 64)
	retained, retainedErr := strconv.ParseInt(w.values["retained messages/count"], 10, 64)
	if storedErr != nil || retainedErr != nil || w.isSkewed || stored < retained {
		return statistics{}
	}
	return statistics{isKnown: true, queued: stored - retained, offlineClients: text(w.values["clients/disconnected"]).number()}
}

// readStatistics waits for mosquitto's next update, because the retained figures can be as old as its sys_interval.
func (s *source) readStatistics(ctx context.Context) (result statistics, _ error) {
	w := &sysWatcher{updates: make(chan struct{}, 1), values: map[string]string{}}
	c, err := s.connect(ctx, w.onMessage)
	if err != nil {
		return result, err
	}
	defer c.disconnect()
	ctx, cancel := context.WithTimeout(ctx, (maxUpdates+1)*countPatience)
	defer cancel()
	awaitRest := func() error { return c.unsubscribe(ctx, []string{sysPrefix + "none"}) } // mosquitto answers after what it has queued
	if _, err = c.subscribe(ctx, []string{sysPrefix + "#"}, 0); err == nil {
		err = awaitRest()
	}
	if err != nil || !w.isMosquitto() {
		return result, refused("cannot read mosquitto's statistics at "+s.listener,
			"use a login that may read both # and $SYS/#, and a listener without mount_point; sys_interval must not be 0")
	}
	for i := 0; i < maxUpdates && !result.isKnown && err == nil; i++ {
		select {
		case <-w.updates:
			err = awaitRest()
			result = w.computeStatistics()
		case <-time.After(countPatience):
			return result, nil
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return result, err
}
