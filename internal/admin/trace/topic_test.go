package trace

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// traceTopic traces a/# with a limit of two messages while fn reports some, and returns the lines behind the first.
func traceTopic(t *testing.T, fn func(*tap.Tap)) (lines []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var messages tap.Tap
		ctx, cancel := context.WithCancel(t.Context())
		go New(&sessions{}, &messages).Run(ctx, Options{Filter: "a/#", RateMax: 2}, func(e Event) error {
			if e.Message != nil {
				m := ConvertRecord(e.Message)
				e.Text = Summarize(m) + ": " + strings.Join(ExplainFate(m), "; ")
			}
			lines = append(lines, e.Text)
			return nil
		})
		synctest.Wait()
		fn(&messages)
		time.Sleep(time.Second)
		cancel()
		synctest.Wait()
		if messages.IsOn() {
			t.Error("the tap is on after the trace")
		}
	})
	return lines[1:]
}

func TestOnlyTheMessagesOfATopicCountForItsRateLimit(t *testing.T) {
	got := traceTopic(t, func(messages *tap.Tap) {
		for _, m := range []message.Message{{Topic: "b"}, {Topic: "a/1"}, {Mountpoint: "m", Topic: "a"}, {Topic: "a/2"}, {Topic: "a/3"}} {
			messages.Begin(&m, message.Sender{}).End(tap.Unmatched, "")
		}
	})
	want := []string{`PUBLISH "a/1" at QoS 0: matched by nobody`, `PUBLISH "a/2" at QoS 0: matched by nobody`, ErrRate.Error()}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// A message is shown before its losses although it is reported after them, and many losses do not end the trace.
func TestLossesFollowTheirMessage(t *testing.T) {
	got := traceTopic(t, func(messages *tap.Tap) {
		m := &message.Message{Topic: "a", QoS: 1, Publisher: "p"}
		record := messages.Begin(m, message.Sender{})
		time.Sleep(time.Millisecond)
		messages.OnLoss(loss.Loss{Reason: loss.PublishDenied, Topic: "a"})
		messages.OnLoss(loss.Loss{Reason: loss.Expired, Client: message.SessionID{ClientID: message.BridgePrefix + "cloud"}, Topic: "a"})
		for range 50 {
			messages.OnLoss(loss.Loss{Reason: loss.QueueFull, Client: message.SessionID{ClientID: "c"}, Topic: "a", Message: m})
		}
		time.Sleep(time.Millisecond)
		record.AddReceiver(tap.NewSessionReceiver(message.SessionID{ClientID: message.BridgePrefix + "cloud"}))
		record.End(tap.Routed, "")
	})
	want := []string{
		`PUBLISH "a" at QoS 1 from client "p": given to bridge "cloud"`,
		`LOST "a": dropped for bridge "cloud" with the reason expired`,
		`LOST "a" at QoS 1 from client "p": dropped for session "c" with the reason queue_full`,
		"49 losses were omitted because of the rate limit.",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestReceiversOfOneMessageAreBounded(t *testing.T) {
	got := traceTopic(t, func(messages *tap.Tap) {
		record := messages.Begin(&message.Message{Topic: "a"}, message.Sender{})
		for i := range 130 {
			record.AddReceiver(tap.Receiver{Kind: tap.Session, Name: strconv.Itoa(i)})
		}
		record.End(tap.Routed, "")
	})
	if text := fmt.Sprint(got); !strings.HasSuffix(text, `given to session "99"; given to 30 more receivers]`) {
		t.Error(text)
	}
}

func TestTheAPIHasEveryFate(t *testing.T) {
	for _, fate := range []tap.Fate{
		tap.Routed, tap.Unmatched, tap.Denied, tap.Refused, tap.Waiting, tap.Delayed, tap.Repeated, tap.Consumed, tap.Arrived, tap.Lost,
	} {
		if ConvertRecord(&tap.Record{Fate: fate}).GetFate() == 0 {
			t.Error(fate)
		}
	}
}
