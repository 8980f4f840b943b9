package broker

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestSlowWatcherCountsSkippedMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const published = 200
		b := serveBroker(t, append(openACL(t), "max_online_messages = 5", "max_inflight_bytes = 4KB")...)
		publisher := enter(t, b, "publisher", packet.Connect{CleanStart: true})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var received uint64
		skipped, err := b.adminConfig(nil).Messages.Watch(ctx, "", "live", func(p *packet.Publish, skipped uint64) error {
			if p == nil {
				for range published {
					publisher.publishPayload("live", make([]byte, 1000), false)
				}
			} else if received++; received+skipped == published {
				return io.EOF
			}
			return nil
		})
		if !errors.Is(err, io.EOF) || skipped == 0 {
			t.Errorf("%d received and %d skipped of %d: %v", received, skipped, published, err)
		}
		if n := metric(b, "queue_message_drop"); n != 0 {
			t.Errorf("%d skipped messages count as dropped", n)
		}
	})
}
