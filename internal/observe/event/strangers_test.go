package event

import (
	"math"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func failureFrom(host int) Event {
	address := netip.AddrFrom4([4]byte{127, 0, byte(host >> 8), byte(host)})
	return Event{Type: ConnectionFailed, Peer: netip.AddrPortFrom(address, uint16(time.Now().Unix())), Reason: "reason"}
}

func TestFloodOfStrangersIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1000)
		for host := range 1000 {
			l.AddFailure(failureFrom(host))
		}
		time.Sleep(limitPeriod)
		l.AddFailure(failureFrom(0))
		events, _, _ := l.Read(0, math.MaxUint64)
		if len(events) != maxPerPeriod+1 || !strings.HasSuffix(events[maxPerPeriod].Reason, ": 970)") {
			t.Errorf("%d events, the last of which is %+v", len(events), events[len(events)-1])
		}
		if n := len(l.failures.quietUntil); n != 1 {
			t.Errorf("the limiter remembers %d causes", n)
		}
	})
}

func TestPortChecksDoNotHideAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(1000)
		for range 2 * probePause / time.Second {
			l.AddProbe(failureFrom(1))
			time.Sleep(time.Second)
		}
		l.AddFailure(failureFrom(1))
		if events, _, _ := l.Read(0, math.MaxUint64); len(events) != 3 || events[2].Reason != "reason" {
			t.Errorf("%+v", events)
		}
	})
}
