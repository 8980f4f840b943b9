package state

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// A node of the previous release drops both fields, so all others must do the same until the level has risen.
func TestRoleAndZoneNeedTheirLevel(t *testing.T) {
	for level, want := range map[uint32]bool{LevelV06 - 1: false, LevelV06: true} {
		s := New(nil)
		s.bootstrap(&metapb.Command{Origin: 1}, &metapb.Bootstrap{
			Cluster: 1, Level: level, Member: MemberToPB(&Member{ID: 1, Level: Level, Witness: true, Zone: "east"}),
		})
		if m, _ := s.Member(1); s.HasWitness() != want || (m.Zone == "east") != want {
			t.Errorf("level %d stores %+v", level, m)
		}
	}
}
