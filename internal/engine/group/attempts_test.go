package group

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/group/fate"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func TestMeasuringAnAttemptAllocatesNothing(t *testing.T) {
	withRig(t, func(r *rig) {
		r.cfg.Txns.Do(func(tx *txn.Tx) {
			p := r.findPartition(jobsKey)
			job := &msgstore.Stored{Message: newMessage("job"), Entry: msgstore.Entry{QoS: 2, Job: msgstore.Job{Since: tx.Time()}}}
			allocations := testing.AllocsPerRun(100, func() {
				end := queue.JobEnd{Event: fate.Acknowledged, Timing: queue.JobTiming{BegunAt: monotonic.Now()}}
				p.recordAttempt(tx, fate.Fate{Action: fate.Complete}, message.SessionID{ClientID: "worker"}, job, &end)
			})
			if allocations > 0 || p.attempts.Run.Counts[0] == 0 {
				t.Errorf("%v allocations for %+v", allocations, p.attempts)
			}
		})
	})
}
