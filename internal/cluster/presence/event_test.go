package presence

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

func TestMessagesHaveTheFieldsOfEmqttdAndEMQX(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		a := New(Config{Self: 2, Name: "n@h", Publish: func(m *message.Message, done func(error)) {
			got = append(got, m.Mountpoint+" "+m.Topic, string(m.Payload))
			done(nil)
		}})
		p := session.Presence{
			Client: hook.Client{
				ID: message.SessionID{Mountpoint: "mp", ClientID: "a/b"}, Username: "ann", HasUsername: true, Version: 4,
				Connection: &hook.Connection{Peer: netip.MustParseAddrPort("192.0.2.1:5000")},
			},
			Local: &net.TCPAddr{Port: 1883}, Stamp: 17, ConnectedAt: time.Now(), KeepAlive: time.Minute,
		}
		a.AnnounceConnect(p, true)
		<-a.AnnounceDisconnect(p, "normal")
		const (
			who   = `{"clientid":"a/b","username":"ann","node":"n@h","order":"0000000000000011-0000000000000002-`
			when  = `","ts":946684800,"connected_at":946684800000,`
			where = `"ipaddress":"192.0.2.1","sockport":1883,"protocol":4,"proto_name":"MQTT","proto_ver":4`
		)
		if d := cmp.Diff([]string{
			"mp $SYS/brokers/n@h/clients/a%2Fb/connected",
			who + "000000000000" + when + where + `,"connack":0,"clean_sess":true,"clean_start":true,"keepalive":60,"expiry_interval":0}`,
			"mp $SYS/brokers/n@h/clients/a%2Fb/disconnected",
			who + "ffffffffffff" + when + `"disconnected_at":946684800000,"reason":"normal",` + where + "}",
		}, got); d != "" {
			t.Error(d)
		}
	})
}

func TestLostConnectionsHaveTheirUserName(t *testing.T) {
	ann, bob := &message.User{Name: "ann", Named: true}, &message.User{Name: "bob", Named: true}
	for name, s := range map[string]*state.Session{
		"clean":                   {LastLogin: ann},
		"durable":                 {Durable: true, User: ann},
		"resumed by another user": {Durable: true, User: bob, LastLogin: ann},
	} {
		if got := New(Config{}).describeSession(s, 1, "node_down").Username; got == nil || *got != "ann" {
			t.Errorf("%s: the user name is %v", name, got)
		}
	}
}

func TestEachClientHasItsOwnTopic(t *testing.T) {
	seen := map[string]bool{}
	long := strings.Repeat("/", topic.MaxLength-1)
	for _, id := range []string{"a", "a/connected", "a%2Fconnected", "+", "%2B", "#", "é", long, long + "x", escapeLevel(long)} {
		name := (&event{Node: "n", ClientID: id}).buildMessage().Topic
		if seen[name] || topic.ValidateName(name, 0) != nil || !topic.Match("$SYS/brokers/n/clients/+/connected", name) {
			t.Errorf("%.40q has the topic %.80q", id, name)
		}
		seen[name] = true
	}
}
