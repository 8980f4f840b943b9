package admin

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// silence notices a caller whose heartbeats have stopped, also if a proxy answers the pings for it. It counts ticks, so that a pause of
// this process ends no call.
type silence struct {
	// limit is 0 for a caller that has not announced heartbeats.
	limit time.Duration
	ticks atomic.Int64
}

func newSilence(ctx context.Context) *silence {
	interval, _ := time.ParseDuration(incoming(ctx, callheader.Heartbeat))
	return &silence{limit: 4 * min(max(interval, 0), time.Hour)}
}

func (s *silence) reset() { s.ticks.Store(0) }

// tick has to be called every overdueInterval.
func (s *silence) tick() error {
	if length := time.Duration(s.ticks.Add(1)) * overdueInterval; s.limit == 0 || length <= s.limit {
		return nil
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, fmt.Sprintf("the caller has sent no heartbeat for %v", s.limit))
}
