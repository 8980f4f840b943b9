package ban

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestRange(t *testing.T) {
	for s, want := range map[string]string{
		"192.0.2.7": "192.0.2.7/32", "\t192.0.2.7/24\n": "192.0.2.0/24", "::ffff:192.0.2.7": "192.0.2.7/32", "::ffff:192.0.2.7/120": "192.0.2.0/24",
		"2001:db8::1": "2001:db8::1/128", "2001:DB8::1/32": "2001:db8::/32",
		"": "", "host": "", "192.0.2": "", "192.0.2.7/33": "", "fe80::1%eth0": "", "::ffff:0:0/90": "",
	} {
		if got, err := Range(s); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", s, got, err)
		}
	}
}

func TestList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l List
		id, user, address := message.SessionID{ClientID: "c"}, "u", netip.MustParseAddr("192.0.2.7")
		isBanned := func() bool { return l.Find(id, user, address) != nil }
		for _, target := range []Target{
			{ByClient, "", "c"}, {ByUser, "", "u"}, {ByAddress, "", "192.0.2.7/32"}, {ByAddress, "", "192.0.2.0/24"}, {ByAddress, "", "0.0.0.0/0"},
		} {
			if isBanned() {
				t.Fatalf("before %v was", target)
			}
			l.Set(&Ban{Target: target, Expires: time.Now().Add(time.Minute).UnixMilli()})
			if !isBanned() {
				t.Errorf("%v is not banned", target)
			}
			time.Sleep(time.Minute)
			if isBanned() {
				t.Errorf("%v is banned after the end", target)
			}
			l.Replace([]*Ban{{Target: target}})
			time.Sleep(time.Hour)
			if !isBanned() {
				t.Errorf("%v is not banned without an end", target)
			}
			l.Delete(target)
		}
		l.Replace([]*Ban{
			{Target: Target{ByClient, "other", "c"}},
			{Target: Target{ByClient, "", "u"}},
			{Target: Target{ByUser, "", "c"}},
			{Target: Target{ByUser, "", ""}},
			{Target: Target{ByAddress, "", "192.0.2.0/30"}},
			{Target: Target{ByAddress, "", "::/0"}},
		})
		if isBanned() {
			t.Error("banned by the ban of others")
		}
		if address = netip.MustParseAddr("2001:db8::1"); !isBanned() {
			t.Error("an address of IPv6 is not banned")
		}
		if address = (netip.Addr{}); isBanned() {
			t.Error("a client of this machine is banned by its address")
		}
		if user = ""; isBanned() {
			t.Error("a client without a user is banned by its user")
		}
	})
}
