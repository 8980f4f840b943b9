package broker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

const levelPoll = 100 * time.Millisecond

// levelWait is the part of a start during which meta.Store.AwaitsLevel is true.
type levelWait struct {
	id   *identity
	port *peer.Port
	meta *meta.Store
}

// listAwaited returns the names of the members that have not yet run the previous release or a later one. If all have, only a majority is
// missing, and it returns the members that are down.
func (w levelWait) listAwaited() []string {
	var lagging, down []string
	for _, m := range w.meta.Members() {
		switch {
		case m.ID == w.id.node || w.port.IsUp(m.ID): // a member that is too old cannot connect
		case m.Level < state.LevelOfPreviousRelease:
			lagging = append(lagging, m.Name)
		default:
			down = append(down, m.Name)
		}
	}
	if lagging == nil {
		return slices.Sorted(slices.Values(down))
	}
	return slices.Sorted(slices.Values(lagging))
}

// describe returns the text and the help of a readiness.Check.
func (w levelWait) describe() (text, help string) {
	const subject = "The upgrade from a release before " + peer.PreviousRelease
	awaited := w.listAwaited()
	if len(awaited) == 0 {
		return subject + " is being recorded", "Wait until the members have elected a leader."
	}
	names := strings.Join(awaited, " and ")
	return subject + " waits for " + names, "Upgrade and start " + names + ". To remove a member that is lost for good, run: " +
		"mqadmin cluster leave node=" + human.ShellQuote(awaited[0])
}

// awaitLevel reports the wait and each change of the awaited members. Then it opens the node to clients.
func (s *startup) awaitLevel(ctx context.Context, serving func(string)) error {
	for last := ""; s.meta.AwaitsLevel(); {
		if text, help := s.health.level.describe(); text != last {
			s.log.Warn("this node does not accept clients yet", "reason", text, "help", help)
			serving("broker waits: node " + s.name + " accepts no clients. " + text + ". " + help)
			last = text
		}
		if !cadence.Sleep(ctx, levelPoll) {
			return nil
		}
	}
	s.replica.ExpectClients()
	return s.openAfterWait(ctx, serving)
}
