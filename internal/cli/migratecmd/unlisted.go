package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file reads the retained messages of a broker that gives no list of them: mosquitto, or VerneMQ before 1.7 or without its API.

// countPatience covers two updates of mosquitto's statistics at its default sys_interval.
const countPatience = 25 * time.Second

var errWithheld = errors.New("mosquitto did not send all of them")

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

// readUnlisted returns the retained messages, and sets doubt unless their number is the broker's own count. listErr is the reason why
// there is no list.
func (in *importer) readUnlisted(ctx context.Context, src *source, listErr error) ([]*packet.Publish, error) {
	messages, err := src.fetchUnlisted(ctx)
	if err != nil {
		return nil, err
	}
	switch stored, isMosquitto := src.countInMosquitto(ctx); {
	case isMosquitto:
		in.doubt = src.verifyInMosquitto(ctx, stored, len(messages))
		return messages, in.restoreQoS(ctx, src, messages)
	case errors.Is(listErr, errBadRequest):
		in.doubt = src.verifyInVerneMQ(ctx, len(messages))
	default:
		in.doubt = fmt.Errorf("their list could not be read (%w); VerneMQ sends at most max_online_messages (default 1000) for each --topic, "+
			"so repeat the command with access to VerneMQ's HTTP API; for mosquitto, allow the user to read $SYS/#", listErr)
	}
	return messages, nil
}

// restoreQoS reads the messages again with their own QoS, in batches that fit mosquitto's default limits.
func (in *importer) restoreQoS(ctx context.Context, src *source, messages []*packet.Publish) error {
	topics, unknown := make([]string, len(messages)), map[string]*packet.Publish{}
	for i, m := range messages {
		topics[i], unknown[m.Topic] = m.Topic, m
	}
	r := newRetainedReader(src, func(again *packet.Publish) {
		if m := unknown[again.Topic]; m != nil {
			*m = *again
			delete(unknown, again.Topic)
		}
	})
	r.readsQoS = true
	err := r.connect(ctx)
	for err == nil && len(topics) > 0 {
		var n int
		n, err = r.fetchBatch(ctx, topics)
		topics = topics[n:]
	}
	r.disconnect()
	if len(unknown) > 0 {
		in.addNote("note: mosquitto did not report the QoS of %d retained messages, so they have QoS 2", len(unknown))
	}
	return err
}

// verifyInVerneMQ returns why messages may be missing, or nil if their number is that of VerneMQ's metric.
func (s *source) verifyInVerneMQ(ctx context.Context, received int) error {
	var match [][]byte
	err := s.callAPI(ctx, "metrics/show", "", func(body io.Reader) error {
		output, err := io.ReadAll(body)
		match = regexp.MustCompile(`gauge\.retain_messages = (\d+)`).FindSubmatch(output)
		return err
	})
	switch {
	case err != nil:
		return fmt.Errorf("VerneMQ neither lists nor counts them: %w", err)
	case match == nil:
		return errors.New("VerneMQ neither lists nor counts them")
	case string(match[1]) != strconv.Itoa(received):
		return fmt.Errorf("VerneMQ counts %s in all topics and mountpoints, and sent %d; run %q, and repeat the command; "+
			"topics that begin with $ need their own --topic", match[1], received, raiseMaxOnline)
	}
	return nil
}

// verifyInMosquitto returns why messages may be missing, with a remedy, or nil if their number is mosquitto's own count.
func (s *source) verifyInMosquitto(ctx context.Context, stored, received int) error {
	if !slices.Contains(s.o.topics, "#") {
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
		return fmt.Errorf("%w: it counts %d and sent %d; set \"max_queued_messages 0\" in mosquitto.conf, reload it, allow the user to read "+
			"all topics, and repeat the command while clients add or delete no retained topics; topics that begin with $ need their own --topic",
			errWithheld, stored, received)
	}
	return nil
}

// countInMosquitto returns the number of retained messages outside $SYS. ok is false unless the broker sends mosquitto's statistics.
func (s *source) countInMosquitto(ctx context.Context) (count int, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	values := map[string]string{}
	c, err := s.connect(ctx, func(m *packet.Publish) {
		if m.Retain {
			values[m.Topic] = string(m.Payload)
		}
	})
	if err != nil {
		return 0, false
	}
	filter := []string{"$SYS/broker/#"}
	if _, err = c.subscribe(ctx, filter, 0); err == nil {
		err = c.unsubscribe(ctx, filter) // mosquitto answers after the retained messages
	}
	c.disconnect()
	if err != nil || !strings.HasPrefix(values["$SYS/broker/version"], "mosquitto") {
		return 0, false
	}
	total, err := strconv.Atoi(values["$SYS/broker/retained messages/count"])
	return total - len(values), err == nil // the statistics are retained messages too
}
