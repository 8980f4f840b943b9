package admin

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestSlowCallIsNoSkew(t *testing.T) {
	sent := time.Unix(1000, 0)
	for reading, want := range map[int64]time.Duration{995: -5 * time.Second, 1000: 0, 1002: 0, 1003: 0, 1010: 7 * time.Second} {
		if got := MeasureSkew(sent, sent.Add(3*time.Second), time.Unix(reading, 0)); got != want {
			t.Errorf("reading %d: skew %v, want %v", reading, got, want)
		}
	}
}

func TestClockMakesAPeriodDoubtful(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		steppedAgo := func(age time.Duration) *pb.PingNodeResponse {
			return &pb.PingNodeResponse{Time: timestamppb.New(now), ClockStep: durationpb.New(time.Hour), ClockStepAge: durationpb.New(age)}
		}
		for name, c := range map[string]struct {
			pong *pb.PingNodeResponse
			want string
		}{
			"right":             {&pb.PingNodeResponse{Time: timestamppb.New(now)}, ""},
			"late":              {&pb.PingNodeResponse{Time: timestamppb.New(now.Add(-2 * time.Hour))}, "differs by 2h"},
			"set in the period": {steppedAgo(time.Minute), "was set by 1h"},
			"set before it":     {steppedAgo(2 * time.Hour), ""},
		} {
			got := judgeClock(c.pong, now, groupinfo.Period{Since: now.Add(-time.Hour)})
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("%s: got %q, want %q", name, got, c.want)
			}
		}
	})
}
