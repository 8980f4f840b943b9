package migratecmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file reads the retained messages of a broker that gives no list of them: mosquitto, or VerneMQ without its API.

// countPatience covers two updates of mosquitto's statistics at its default sys_interval.
const countPatience = 25 * time.Second

// fetchUnlisted returns the retained messages of the filters. It subscribes at QoS 0, because mosquitto queues only
// max_queued_messages at QoS 1. It keeps the messages in memory, because a broker drops QoS 0 for a reader that pauses.
func (s *source) fetchUnlisted(ctx context.Context) ([]*packet.Publish, error) {
	var messages []*packet.Publish
	r := newRetainedReader(s, func(m *packet.Publish) { messages = append(messages, m) })
	if err := r.connect(ctx); err != nil {
		return nil, err
	}
	err := r.fetchFilters(ctx, s.o.topics)
	r.disconnect() // ends the goroutine that appends
	return messages, err
}

// verifyUnlisted returns why messages may be missing, with a remedy, or nil if their number is mosquitto's own count.
// listErr is the reason why there is no list.
func (s *source) verifyUnlisted(ctx context.Context, received int, listErr error) error {
	stored, isMosquitto := s.countInMosquitto(ctx)
	switch {
	case !isMosquitto:
		return fmt.Errorf("their list could not be read (%w); VerneMQ sends at most max_online_messages (default 1000) for each --topic, "+
			"so repeat the command with access to VerneMQ's HTTP API; for mosquitto, allow the user to read $SYS/#", listErr)
	case !slices.Contains(s.o.topics, "#"):
		return fmt.Errorf("mosquitto reports only their total of %d; to verify the copy, repeat the command without --topic", stored)
	}
	for deadline := time.Now().Add(countPatience); stored != received && time.Now().Before(deadline); {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
		if n, ok := s.countInMosquitto(ctx); ok {
			stored = n
		}
	}
	if stored != received {
		return fmt.Errorf("mosquitto counts %d and sent %d; set \"max_queued_messages 0\" in mosquitto.conf, reload it, allow the user to read "+
			"all topics, and repeat the command while clients add or delete no retained topics; topics that begin with $ need their own --topic",
			stored, received)
	}
	return nil
}

// countInMosquitto returns the number of retained messages outside $SYS. ok is false unless the broker sends mosquitto's statistics.
func (s *source) countInMosquitto(ctx context.Context) (count int, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	values := map[string]string{}
	c, err := s.connect(ctx, func(m *packet.Publish) { values[m.Topic] = string(m.Payload) })
	if err != nil {
		return 0, false
	}
	filter := []string{"$SYS/broker/#"}
	if _, err = c.subscribe(ctx, filter, 0); err == nil {
		err = c.unsubscribe(ctx, filter) // mosquitto answers after the retained messages
	}
	c.close()
	if err != nil || !strings.HasPrefix(values["$SYS/broker/version"], "mosquitto") {
		return 0, false
	}
	total, err := strconv.Atoi(values["$SYS/broker/retained messages/count"])
	return total - len(values), err == nil // the statistics are retained messages too
}
