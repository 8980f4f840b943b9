package broker

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/waitreport"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/engine/waits"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

const (
	waitPoll = 5 * time.Second
	// waitReminder is the time after which a wait that needs an operator is logged again.
	waitReminder = 10 * time.Minute
)

// logWaits warns of each wait that may last until an operator ends it.
func logWaits(ctx context.Context, node string, list func() waits.List, log *logging.Logger) {
	var logged waits.List
	for since := time.Now(); cadence.Sleep(ctx, waitPoll); {
		if time.Since(since) >= waitReminder {
			logged, since = nil, time.Now()
		}
		present := slices.DeleteFunc(list(), func(w waits.Wait) bool { return !w.NeedsProof && w.Kind != waits.HeldWork || !w.CanBeReleased() })
		for i, w := range waitreport.DescribeAll(node, present) {
			if !slices.ContainsFunc(logged, present[i].IsSameAs) {
				log.Warn("work waits for an unreachable node", "reason", w.GetText(), "help", w.GetHelp(), "command", w.GetCommand())
			}
		}
		logged = present
	}
}

// holderWait is the part of a start during which replica.Primary.AwaitsHolder is true.
type holderWait struct {
	replica *replica.Primary
}

// describe returns the text and the help of a readiness.Check.
func (w holderWait) describe() (text, help string) {
	holder := w.replica.NameAwaitedHolder()
	return "After a crash, the node waits for " + holder + ", which may have continued its work",
		"Start " + holder + `. If it will stay off, "mqadmin node release-held" continues without it.`
}
