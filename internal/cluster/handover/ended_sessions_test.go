package handover

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestLateEndLastsAsLongAsItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ends EndingSessions
		epoch := message.Epoch{Index: 7}
		session := &state.Session{Sources: []state.Source{{Node: 1, Epoch: epoch}}}
		find := func(message.SessionID) (*state.Session, bool) { return session, true }
		ends.Begin(sid, epoch)(true)
		time.Sleep(time.Hour)
		if ends.Prune(find); !ends.wasLate(sid, epoch) {
			t.Error("the end was forgotten before the owner asked")
		}
		session.Sources = nil
		if ends.Prune(find); len(ends.ends) > 0 {
			t.Error("the end outlasts its source")
		}
	})
}
