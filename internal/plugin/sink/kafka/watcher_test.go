package kafka

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestQueuedRequestDoesNotHideTheCause(t *testing.T) {
	queued := kgo.BrokerE2E{WriteErr: errors.New("the broker connection has died")}
	for name, c := range map[string]struct {
		cause kgo.BrokerE2E
		text  string
	}{
		"timeout": {kgo.BrokerE2E{ReadErr: context.DeadlineExceeded}, "did not answer in time"},
		"hang-up": {kgo.BrokerE2E{ReadErr: io.EOF}, "closed the connection"},
		"reset":   {kgo.BrokerE2E{WriteErr: &net.OpError{Op: "write", Err: syscall.ECONNRESET}}, "closed the connection"},
	} {
		t.Run(name, func(t *testing.T) {
			p := &producer{definition: &definition{}, watcher: &watcher{}}
			p.watcher.OnBrokerE2E(kgo.BrokerMetadata{}, kmsg.Produce.Int16(), c.cause)
			p.watcher.OnBrokerE2E(kgo.BrokerMetadata{}, kmsg.Produce.Int16(), queued)
			checkError(t, p.explainOutage(t.Context(), kgo.ErrRecordRetries), c.text)
		})
	}
}
