package state

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// GenerationEnd is the end of a generation: a forced recovery continued the cluster without the members
// that are gone. Index and Stamp are those of the first command of the next generation, which contains
// all earlier changes.
type GenerationEnd = metapb.Parting

func endedGeneration(p *GenerationEnd) message.Generation {
	return message.Generation{Number: p.GetNumber(), Random: p.GetRandom()}
}

// lastKeptIndex returns the last log index of an ended generation that the survivors had. A recovery appends two entries
// after it, the Raft configuration and the first command, so the other members may have used those indexes differently.
func lastKeptIndex(p *GenerationEnd) uint64 { return max(p.GetIndex(), 2) - 2 }

// beginGeneration ends the present generation and gives up members. It applies at every level: all
// remaining members know the command, as Recover has checked.
func (s *State) beginGeneration(c *metapb.Command, b *metapb.BeginGeneration) {
	p := &GenerationEnd{Number: s.generation.Number, Random: s.generation.Random, Index: s.index, Stamp: c.GetStamp()}
	for _, id := range b.GetGone() {
		if m, ok := s.members.Get(message.NodeID(id)); ok {
			p.Gone = append(p.Gone, MemberToPB(m))
			s.dropMember(c, m.ID)
		}
	}
	s.generationEnds = append(slices.Clip(s.generationEnds), p)
	s.generation = message.Generation{Number: b.GetNumber(), Random: b.GetRandom()}
	s.level = max(s.level, LevelGenerations)
}

// GenerationEnds returns the ends of former generations, oldest first.
func (v *View) GenerationEnds() []*GenerationEnd { return v.generationEnds }

// HasFormerGeneration reports whether the cluster had that generation before a forced recovery.
func (v *View) HasFormerGeneration(g message.Generation) bool {
	return slices.ContainsFunc(v.generationEnds, func(p *GenerationEnd) bool { return endedGeneration(p) == g })
}

// generationOf returns the generation with that number in the history of the state.
func (v *View) generationOf(number uint32) message.Generation {
	for _, p := range v.generationEnds {
		if p.GetNumber() == number {
			return endedGeneration(p)
		}
	}
	return v.generation
}

// FindParting returns the end of the last generation that this view shares with a former state of the same cluster. Everything up to
// that point, the parting, is in both. The result is empty for another cluster.
func (v *View) FindParting(former *View) *GenerationEnd {
	if former.cluster != v.cluster {
		return &GenerationEnd{}
	}
	for _, p := range slices.Backward(v.generationEnds) {
		if former.generationOf(p.GetNumber()) == endedGeneration(p) {
			return p
		}
	}
	return &GenerationEnd{}
}

// IsImportNeeded reports whether a joining node has to import a session of its former state. If the
// state is of the same cluster, this cluster has all sessions from before the parting, or has
// deleted them since. Sessions registered without a quorum are excluded, because the journal brings
// them.
func (v *View) IsImportNeeded(former *View, e *Session, joined message.NodeID) bool {
	if former.cluster != v.cluster {
		return true
	}
	p := v.FindParting(former)
	isAfterParting := e.Epoch.Generation > p.GetNumber() || e.Epoch.Index > lastKeptIndex(p)
	return e.Owner == joined && e.Epoch.Index < OverlayIndex(0) && isAfterParting
}

// HasLostRegistration reports whether a forced recovery has dropped the registration with an epoch, because the
// surviving members did not have it. A later clean start of the session makes it irrelevant.
func (v *View) HasLostRegistration(id message.SessionID, e message.Epoch) bool {
	s, exists := v.Session(id)
	return e.Cluster == v.cluster && e.Index < OverlayIndex(0) && slices.ContainsFunc(v.generationEnds, func(end *GenerationEnd) bool {
		hasStartedClean := exists && s.CleanStartStamp > end.GetStamp()
		return end.GetNumber() == e.Generation && e.Index > lastKeptIndex(end) && !hasStartedClean
	})
}
