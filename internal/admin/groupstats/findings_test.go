package groupstats

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func inspectAlone(m *Monitor, k groupinfo.Key) *pb.Group {
	return SumDetails([]*pb.InspectGroupResponse{m.Inspect(k, false)}, nil).Group
}

// listKinds marks problems with "!".
func listKinds(g *pb.Group) string {
	var kinds []string
	for _, f := range g.Verdict {
		if f.IsProblem {
			kinds = append(kinds, "!"+f.Kind)
		} else {
			kinds = append(kinds, f.Kind)
		}
	}
	return strings.Join(kinds, " ")
}

func TestFindings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, declared := time.Now(), keyNamed("z")
		type members = []groupinfo.MemberReport
		idle, hourAgo := members{{ClientID: "a", Online: true, QoS: 1}}, start.Add(-time.Hour)
		for _, c := range []struct {
			report      groupinfo.Report
			kinds, text string
		}{
			{groupinfo.Report{Key: declared, Members: members{{ClientID: "a", Online: true}}}, "!qos0 idle", `The member "a" has subscribed with QoS 0`},
			{groupinfo.Report{Key: keyNamed("other"), Members: members{{ClientID: "a", Online: true}}}, "idle qos0", "QoS 0"},
			{groupinfo.Report{Key: declared, Members: idle, Waiting: 60, Held: 60}, "!held", "n holds back 60 jobs, which n2 may have delivered"},
			{groupinfo.Report{Key: declared, Members: idle, Waiting: 60, Held: 60}, "!held", "for at most another 5 min"},
			{groupinfo.Report{Key: declared, Members: idle, Waiting: 5, DeadLetters: 9, HasNoRoomForDead: true}, "!dead_letters_full dead_letters", "has stopped on n"},
			{groupinfo.Report{Key: declared, Members: idle, Waiting: 5, IsLookAheadFull: true}, "!look_ahead_full", "busy topics"},
			{groupinfo.Report{Key: declared, Members: idle, Retrying: 3, NextRetry: start.Add(time.Minute)}, "retrying", "retry 3 failed jobs, starting in 60 s"},
			{groupinfo.Report{Key: declared, Members: idle, Retrying: 10, MaxMessages: 10}, "!full retrying", "at its limit"},
			{
				groupinfo.Report{
					Key: declared, Waiting: 5, InFlight: 1,
					Members: members{{Online: true, QoS: 1, InFlight: 1, OldestDispatch: hourAgo, IsPublishing: true}},
				},
				"publishing", "wait for room",
			},
		} {
			m := startMonitor(t, nil, func(int64) []groupinfo.Report { return []groupinfo.Report{c.report} })
			if g := inspectAlone(m, c.report.Key); listKinds(g) != c.kinds || !strings.Contains(joinVerdict(g), c.text) {
				t.Errorf("got %s: %s\nwant %s: %s", listKinds(g), joinVerdict(g), c.kinds, c.text)
			}
		}
	})
}

func TestUnconfirmedJobsAreAProblemForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := keyNamed("z")
		m := startMonitor(t, nil, func(seconds int64) []groupinfo.Report {
			c := groupinfo.Counters{Unconfirmed: 7} // from before a restart
			if seconds > 90 {
				c.Unconfirmed++
			}
			return []groupinfo.Report{{Key: k, Counters: c, Own: c, Members: []groupinfo.MemberReport{{Online: true, QoS: 2}}}}
		})
		for _, step := range []struct {
			after time.Duration
			kinds string
		}{{time.Minute, "idle unconfirmed"}, {time.Minute, "!unconfirmed idle"}, {15 * time.Minute, "idle unconfirmed"}} {
			time.Sleep(step.after)
			if got := listKinds(inspectAlone(m, k)); got != step.kinds {
				t.Errorf("got %s, want %s", got, step.kinds)
			}
		}
	})
}

func TestAdviceCanBePasted(t *testing.T) {
	g := &pb.Group{Name: "$queue", Topic: "jobs/#", Mountpoint: "m"}
	for id, want := range map[string]string{
		"it's $(id)":              `mqadmin group release name='$queue' topic='jobs/#' mountpoint=m client-id='it'\''s $(id)'`,
		"a\nreboot":               "",
		"a\u202eb":                "",
		strings.Repeat("a", 2000): "",
	} {
		if got := judgeStalled(g, &pb.GroupMember{ClientId: id}).Command; got != want {
			t.Errorf("%.20q: got %s, want %s", id, got, want)
		}
	}
}
