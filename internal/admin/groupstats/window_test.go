package groupstats

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestGrowingBacklogNamesTheWindow(t *testing.T) {
	for _, c := range []struct {
		qos         byte
		window      int
		out         int64
		namesWindow bool
	}{{2, 1, 1, true}, {2, 1, 0, true}, {2, 8, 1, false}, {1, 1, 1, false}} {
		synctest.Test(t, func(t *testing.T) {
			start, k := time.Now(), keyNamed("z")
			producer := startMonitor(t, nil, func(s int64) []groupinfo.Report {
				return []groupinfo.Report{{Key: k, Own: groupinfo.Counters{Accepted: uint64(10 * s)}, Waiting: (10 - c.out) * s, Oldest: start}}
			})
			consumer := startMonitor(t, nil, func(s int64) []groupinfo.Report {
				members := []groupinfo.MemberReport{{ClientID: "w", Online: true, QoS: c.qos, Window: c.window, InFlight: 1, OldestDispatch: time.Now()}}
				return []groupinfo.Report{{Key: k, Own: groupinfo.Counters{Completed: uint64(c.out * s)}, Members: members}}
			})
			time.Sleep(21 * time.Second)
			verdict := joinVerdict(SumDetails([]*pb.InspectGroupResponse{producer.Inspect(k, false), consumer.Inspect(k, false)}, nil).Group)
			if !strings.Contains(verdict, "backlog grows") || strings.Contains(verdict, "window=N") != c.namesWindow {
				t.Errorf("%+v: %s", c, verdict)
			}
		})
	}
}
