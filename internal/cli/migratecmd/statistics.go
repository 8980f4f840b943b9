package migratecmd

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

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
