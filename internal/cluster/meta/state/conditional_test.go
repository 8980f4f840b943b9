package state

import (
	"errors"
	"testing"
)

// A registration for another epoch has no effect, but only once all members know the condition.
func TestConditionalRegistration(t *testing.T) {
	for level, want := range map[uint32]error{levelBans: nil, LevelWills: ErrSuperseded} {
		m := newMaker()
		s, index := twoMembers(t, m)
		s.level = level
		first, _ := s.Apply(index, m.from(1, registerCmd("c", false, true)))
		second, _ := s.Apply(index+1, m.from(1, registerCmd("c", false, true)))
		late, current := registerCmd("c", false, true), registerCmd("c", false, true)
		late.GetRegister().IfEpoch, current.GetRegister().IfEpoch = EpochToPB(first.Registration.Epoch), EpochToPB(second.Registration.Epoch)
		if r, err := s.Apply(index+2, m.from(2, late)); err != nil || !errors.Is(r.Err, want) {
			t.Errorf("level %d, an outdated epoch: %v, %v", level, r.Err, err)
		}
		if r, err := s.Apply(index+3, m.from(2, current)); err != nil || r.Err != nil {
			t.Errorf("level %d, the present epoch: %v, %v", level, r.Err, err)
		}
	}
}
