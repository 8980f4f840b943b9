package groupstats

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestWarnOfReach(t *testing.T) {
	for name, c := range map[string]struct {
		wanted, age, oldest time.Duration
		want                string
	}{
		"a quiet history":           {30 * time.Minute, 2 * time.Hour, time.Minute, ""},
		"its whole time":            {time.Hour, 2 * time.Hour, 59 * time.Minute, ""},
		"a young history":           {30 * time.Minute, 10 * time.Minute, time.Minute, "reaches back only 10 min"},
		"a young and empty history": {30 * time.Minute, 10 * time.Minute, 0, "reaches back only 10 min"},
		"restored messages":         {30 * time.Minute, time.Minute, 40 * time.Minute, ""},
		"longer than it keeps them": {90 * time.Minute, 2 * time.Hour, 59 * time.Minute, "keeps its messages only for 60 min"},
	} {
		g := &pb.Group{OldestSeconds: c.oldest.Seconds(), Settings: &pb.GroupSettings{History: durationpb.New(time.Hour)}}
		got := strings.Join(WarnOfReach(g, time.Now().Add(-c.wanted), time.Now().Add(-c.age)), "")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
