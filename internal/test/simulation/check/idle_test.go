package check

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

func TestOneEndOfACutHasToSendItsClientsAway(t *testing.T) {
	s := newStory().disturb("n1", record.Cut)
	s.Nodes, s.Subscribers = 3, append(s.Subscribers, &record.Subscriber{Client: newClient("other", "n1")})
	if got := Run(s.Run); len(got.Findings) != 1 || got.Findings[0].Kind != record.KindIdle {
		t.Errorf("with clients at both ends, the findings are %q", got.Summary())
	}
	s.Subscribers[1].Connections[0].To = 109 * sec
	if got := Run(s.Run); len(got.Findings) > 0 {
		t.Errorf("with clients at one end, the findings are %q", got.Summary())
	}
}
