package admin

import (
	"context"
	"fmt"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// MaxSkew is the largest difference between two clocks that is not reported.
const MaxSkew = time.Second

// MeasureSkew returns the least difference between two clocks that explains a reading. A slow call is not a skew.
func MeasureSkew(sent, received, reading time.Time) time.Duration {
	return min(reading.Sub(sent), 0) + max(reading.Sub(received), 0)
}

// listDoubts returns the reasons why a history may lack messages of a period.
func (v groupService) listDoubts(ctx context.Context, g groupScope, period groupinfo.Period) []string {
	doubts := groupstats.WarnOfReach(g.figures, period.Since, v.s.cfg.Declarations.FindHistoryStart(g.Key))
	if period == (groupinfo.Period{}) {
		return doubts
	}
	// A node that does not answer is among the failures of the call itself.
	answers := fanout.Ask(v.s.listNodes(allDataNodes()), func(name string) (string, error) {
		sent := time.Now()
		pong, err := askNode(ctx, v.s, target{failed: g.failed}, name, &pb.PingNodeRequest{}, nodeService{s: v.s}.PingNode)
		return judgeClock(pong, sent, period), err
	})
	for _, a := range answers {
		if a.Err == nil && a.Value != "" {
			doubts = append(doubts, a.Value)
		}
	}
	return doubts
}

// judgeClock returns "" unless the clock of a node may select the wrong messages. Each node dates all its messages by its present clock.
func judgeClock(pong *pb.PingNodeResponse, sent time.Time, period groupinfo.Period) string {
	now := time.Now()
	if skew := MeasureSkew(sent, now, pong.GetTime().AsTime()); skew.Abs() > MaxSkew {
		return fmt.Sprintf("the clock of %s differs by %s from that of the node that was asked, so its messages may be dated wrongly",
			pong.GetNode(), skew.Abs().Round(time.Second))
	}
	if steppedAt := now.Add(-pong.GetClockStepAge().AsDuration()); pong.GetClockStep() != nil && steppedAt.After(period.Since) {
		return fmt.Sprintf("the clock of %s was set by %s during the period, so its earlier messages may be dated wrongly",
			pong.GetNode(), pong.GetClockStep().AsDuration().Abs().Round(time.Second))
	}
	return ""
}
