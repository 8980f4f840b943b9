package benchcmd

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
)

func TestExitCodeFollowsTheQoS(t *testing.T) {
	for name, c := range map[string]struct {
		counts loadgen.Counts
		ending error
		byQoS  [3]int
	}{
		"exact":     {loadgen.Counts{Sent: 9, Received: 9}, nil, [3]int{0, 0, 0}},
		"a loss":    {loadgen.Counts{Sent: 9, Received: 8, Missing: 1}, loadgen.ErrStalled, [3]int{0, 8, 8}},
		"a repeat":  {loadgen.Counts{Sent: 9, Received: 9, Repeated: 1}, nil, [3]int{8, 0, 8}},
		"a refusal": {loadgen.Counts{Sent: 9, Received: 8, Refused: 1}, nil, [3]int{3, 3, 3}},
		"nothing":   {loadgen.Counts{Sent: 9, Missing: 9}, loadgen.ErrStalled, [3]int{8, 8, 8}},
		"a stall":   {loadgen.Counts{Sent: 9, Received: 8, IsPublishing: true}, loadgen.ErrStalled, [3]int{6, 6, 6}},
		"damage":    {loadgen.Counts{Sent: 9, Received: 8, Missing: 1}, loadgen.ErrMisbehaved, [3]int{1, 1, 1}},
	} {
		for qos, want := range c.byQoS {
			err := result{Report: loadgen.Report{Counts: c.counts}, qos: byte(qos), ending: c.ending}.judge()
			if got := command.ExitCode(err); got != want {
				t.Errorf("%s at QoS %d: exit code %d, want %d: %v", name, qos, got, want, err)
			}
		}
	}
}
