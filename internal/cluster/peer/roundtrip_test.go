package peer

import (
	"testing"
	"time"
)

func TestLimitFollowsASlowLineAtOnceAndAFastOneLater(t *testing.T) {
	var p Port
	p.roundTrip.record(time.Second)
	p.roundTrip.record(time.Millisecond)
	if got := p.StretchLimit(time.Second); got < 9*time.Second {
		t.Errorf("the limit is %v after one fast handshake", got)
	}
	for range 60 {
		p.roundTrip.record(time.Millisecond)
	}
	if got := p.StretchLimit(time.Second); got != time.Second+callRoundTrips*time.Millisecond {
		t.Errorf("the limit is %v on a fast line", got)
	}
}
