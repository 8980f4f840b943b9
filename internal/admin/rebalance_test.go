package admin

import (
	"slices"
	"testing"
)

func TestPlanMoves(t *testing.T) {
	for _, c := range []struct {
		counts []uint64
		want   []move
	}{
		{[]uint64{9000, 0, 0}, []move{{0, 1, 3000}, {0, 2, 3000}}},
		{[]uint64{0, 6, 5}, []move{{1, 0, 2}, {2, 0, 1}}},
		{[]uint64{1040, 980, 980}, nil},
		{[]uint64{1040, 1040, 920}, []move{{0, 2, 40}, {1, 2, 40}}},
		{[]uint64{1, 0, 0}, nil},
		{[]uint64{0, 0}, nil},
		{[]uint64{7}, nil},
	} {
		if got := planMoves(c.counts, 5); !slices.Equal(got, c.want) {
			t.Errorf("%v: got %v, want %v", c.counts, got, c.want)
		}
	}
}
