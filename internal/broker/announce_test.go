package broker

import (
	"net"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
)

func TestAnnouncedAddress(t *testing.T) {
	machine := func(text ...string) func() ([]net.Addr, error) {
		var list []net.Addr
		for _, s := range text {
			ip, n, err := net.ParseCIDR(s)
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, &net.IPNet{IP: ip, Mask: n.Mask})
		}
		return func() ([]net.Addr, error) { return list, nil }
	}
	for _, c := range []struct {
		name, listens, set string
		machine            func() ([]net.Addr, error)
		want               string // "" for a refusal
	}{
		{"b@10.1.1.1", "10.1.1.2:44053", "", nil, "10.1.1.2:44053"},
		{"b@10.1.1.1", "0.0.0.0:44053", "", nil, "10.1.1.1:44053"},
		{"b@node1.example.com", "[::]:51001", "", nil, "node1.example.com:51001"},
		{"b@fd00::1", "[::]:51001", "", nil, "[fd00::1]:51001"},
		{"b@127.0.0.1", "[::]:44053", "", machine("127.0.0.1/8", "fe80::1/64", "fd00::7/64", "172.17.0.2/16"), "172.17.0.2:44053"},
		{"b@localhost", "[::]:44053", "", machine("127.0.0.1/8", "fd00::7/64"), "[fd00::7]:44053"},
		{"b@127.0.0.1", "[::]:44053", "", machine("127.0.0.1/8"), "127.0.0.1:44053"},
		{"b", "0.0.0.0:44053", "", nil, "127.0.0.1:44053"},
		{"b@10.1.1.1", "0.0.0.0:44053", "mqtt.example.com:31053", nil, "mqtt.example.com:31053"},
		{"b@10.1.1.1", "0.0.0.0:44053", "0.0.0.0:31053", nil, ""},
		{"b@10.1.1.1", "0.0.0.0:44053", "mqtt.example.com", nil, ""},
	} {
		cfg, err := config.Default(config.Options{Flags: map[string]string{"cluster.announced_address": c.set}})
		if err != nil {
			t.Fatal(err)
		}
		got, err := announcedAddress(c.listens, cfg, c.name, c.machine)
		if got != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s listening on %s, set %q: %q, %v; want %q", c.name, c.listens, c.set, got, err, c.want)
		}
		if err != nil && !strings.Contains(err.Error(), "host:port") {
			t.Errorf("the refusal does not say what is wanted: %v", err)
		}
	}
}
