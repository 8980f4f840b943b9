package liveness

import "testing"

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		signs          Signs
		want, declared State
	}{
		{Signs{HasLink: true, IsAnswering: true, IsHeard: true}, Linked, Returning},
		{Signs{HasLink: true, IsAnswering: true, HasAnnouncedStop: true}, Stopping, Stopping},
		{Signs{HasLink: true}, Silent, Silent},
		{Signs{IsHeard: true, IsRefusing: true, HasAnnouncedStop: true}, Connecting, Reconnecting},
		{Signs{IsRefusing: true}, Ended, Dead},
		{Signs{HasAnnouncedStop: true}, Ended, Dead},
		{Signs{}, Unreachable, Down},
	} {
		got := Judge(c.signs)
		c.signs.IsDeclaredDown = true
		if declared := Judge(c.signs); got != c.want || declared != c.declared {
			t.Errorf("%+v: %v and %v, want %v and %v", c.signs, got, declared, c.want, c.declared)
		}
	}
}

// A takeover follows HasEnded, so no sign of life may lead there, and neither may silence alone.
func TestAllCombinationsOfSigns(t *testing.T) {
	for bits := range 1 << 6 {
		bit := func(i int) bool { return bits>>i&1 == 1 }
		signs := Signs{bit(0), bit(1), bit(2), bit(3), bit(4), bit(5)}
		s, isAlive := Judge(signs), signs.HasLink || signs.IsHeard
		for name, isRight := range map[string]bool{
			"HasLink":      s.HasLink() == signs.HasLink,
			"TakesWork":    s.TakesWork() == (signs.HasLink && !signs.HasAnnouncedStop),
			"IsMissing":    s.IsMissing() == (!signs.HasLink && !signs.IsDeclaredDown),
			"IsWrittenOff": s.IsWrittenOff() == (!signs.HasLink && signs.IsDeclaredDown),
			"IsOutOfReach": s.IsOutOfReach() == !isAlive,
			"HasEnded":     s.HasEnded() == (!isAlive && (signs.IsRefusing || signs.HasAnnouncedStop)),
		} {
			if !isRight {
				t.Errorf("%s is wrong for %+v, which is %v", name, signs, s)
			}
		}
	}
}
