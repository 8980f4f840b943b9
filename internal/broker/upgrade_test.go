package broker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

func TestCheckReleases(t *testing.T) {
	member := func(name string, kind releaseKind, announced uint32) memberRelease {
		return memberRelease{Member: &state.Member{Name: name, Level: announced}, kind: kind}
	}
	var (
		tooOld   = member("too-old", releaseTooOld, state.LevelV06)
		previous = member("previous", releasePrevious, state.LevelV06) // its announcement may not be committed yet
		current  = member("current", releaseCurrent, state.LevelV06)
		down     = member("down", releaseUnknown, state.LevelOfPreviousRelease)
		lagging  = member("lagging", releaseUnknown, state.LevelV06)
	)
	for name, c := range map[string]struct {
		members []memberRelease
		want    string
	}{
		"a single node":                        {nil, "<nil>"},
		"the level can rise":                   {[]memberRelease{previous, down}, "<nil>"},
		"all nodes were stopped, one is lost":  {[]memberRelease{current, lagging}, "<nil>"},
		"a member is too old":                  {[]memberRelease{current, tooOld}, "member too-old runs"},
		"a rolling upgrade at too low a level": {[]memberRelease{previous, lagging}, "member lagging has not finished"},
		"the lagging member comes first":       {[]memberRelease{lagging, current, previous}, "beside member previous"},
	} {
		if got := fmt.Sprint(checkReleases(c.members)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
