package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Lines of VerneMQ's packages that mean nothing here start the broker, with a
// warning where they were perhaps meant to do something.
func TestPackagedLines(t *testing.T) {
	for text, warned := range map[string][]string{
		"accept_eula = yes":                                             nil,
		"systree_interval = 0":                                          nil,
		"listener.tcp.name.allow_anonymous_override = off":              {"listener.tcp.name.allow_anonymous_override"},
		"listener.ssl.name.certfile = /none.pem":                        {"listener.ssl.name.certfile"},
		"listener.vmq.name.high_watermark = 8192":                       {"listener.vmq.name.high_watermark"},
		"plugins.vmq_bridge = on\nplugins.vmq_http_pub = on":            nil,
		"allow_anonymous = on\rlistener.tcp.default = 127.0.0.1:1883\r": nil,
	} {
		c := parse(t, text)
		var got []string
		for _, w := range c.Warnings() {
			got = append(got, w.Key)
		}
		if d := cmp.Diff(warned, got); d != "" {
			t.Errorf("%s: %s", text, d)
		}
		if !c.hasAddress("127.0.0.1:44053") {
			t.Errorf("%s: no cluster port", text)
		}
	}
}

func (c *Config) hasAddress(address string) bool {
	for _, l := range c.listeners {
		if l.Address == address {
			return true
		}
	}
	return false
}

// TestWebhooks: an endpoint needs a hook and a URL, and its password is not shown.
func TestWebhooks(t *testing.T) {
	const on = "plugins.vmq_webhooks = on\n"
	for text, want := range map[string]string{
		on + "vmq_webhooks.a.hook = on_publish":                                                "x:2:1: vmq_webhooks.a.hook needs vmq_webhooks.a.endpoint",
		on + "vmq_webhooks.a.endpoint = http://h/":                                             "x:2:1: vmq_webhooks.a.endpoint needs vmq_webhooks.a.hook",
		on + "vmq_webhooks.a.hook = on_nothing\nvmq_webhooks.a.endpoint = http://h/":           "vmq_webhooks.a.hook: expected",
		on + "vmq_webhooks.a.hook = on_publish\nvmq_webhooks.a.endpoint = 127.0.0.1:80":        "vmq_webhooks.a.endpoint: expected http://",
		"vmq_webhooks.a.hook = on_publish":                                                     "",
		on + "vmq_webhooks.a.hook = on_publish\nvmq_webhooks.a.endpoint = http://u:pw@h/x?a=b": "",
	} {
		c, err := Parse("x", []byte(text), Options{})
		switch {
		case want != "":
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", text, err)
			}
		case err != nil:
			t.Errorf("%s: %v", text, err)
		case strings.Contains(text, "pw") &&
			(c.Show("vmq_webhooks.a.endpoint") != "http://xxxxx:xxxxx@h/x?a=xxxxx" || c.String("vmq_webhooks.a.endpoint") != "http://u:pw@h/x?a=b"):
			t.Errorf("%s: %s", text, c.Show("vmq_webhooks.a.endpoint"))
		}
	}
}

// The variables of VerneMQ's images have the effect of BROKER_ variables, which precede them.
func TestDockerVariables(t *testing.T) {
	o := disk{}.options()
	o.Environ = []string{
		"BROKER_MAX_CLIENT_ID_SIZE=77", "DOCKER_VERNEMQ_MAX_CLIENT_ID_SIZE=66", "DOCKER_VERNEMQ_ACCEPT_EULA=yes",
		"DOCKER_VERNEMQ_LISTENER__TCP__DEFAULT=127.0.0.1:1999", "DOCKER_VERNEMQ_NODENAME=10.0.0.7",
		"DOCKER_VERNEMQ_USER_Alice=a=b", "DOCKER_VERNEMQ_DISCOVERY_NODE=10.0.0.8", "DOCKER_VERNEMQ_DISCOVERY_KUBERNETES=1", "DOCKER_VERNEMQ_SERVICE_HOST=10.0.0.9",
	}
	c, err := Parse("x.conf", []byte("max_client_id_size = 55\n"), o)
	if err != nil {
		t.Fatal(err)
	}
	if c.Int("max_client_id_size") != 77 || !c.hasAddress("127.0.0.1:1999") ||
		c.String("nodename") != "VerneMQ@10.0.0.7" || c.String("cluster.seeds") != "10.0.0.8" {
		t.Errorf("%d, %v, %s", c.Int("max_client_id_size"), c.Listeners(), c.String("nodename"))
	}
	var warned []string
	for _, w := range c.Warnings() {
		warned = append(warned, w.Key)
	}
	if d := cmp.Diff([]string{"DOCKER_VERNEMQ_DISCOVERY_KUBERNETES", "DOCKER_VERNEMQ_SERVICE_HOST", "cluster.seeds"}, warned); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff(map[string]string{"alice": "a=b"}, DockerUsers(o.Environ)); d != "" {
		t.Error(d)
	}
}

// Two listeners at one port of which one takes every address cannot both be opened.
func TestPortsTwice(t *testing.T) {
	for text, want := range map[string]string{
		"listener.tcp.a = 0.0.0.0:1883\nlistener.ws.b = 127.0.0.1:1883": "listener.tcp.a and listener.ws.b both listen on port 1883, " +
			"and 0.0.0.0 includes all addresses",
		"listener.tcp.a = [::1]:1883\nlistener.ws.b = [::]:1883":           ":: includes all addresses",
		"listener.tcp.a = 127.0.0.1:1883\nadmin.listener = 127.0.0.1:1883": "both listen on 127.0.0.1:1883",
		"listener.tcp.a = 127.0.0.1:1883\nlistener.ws.b = 127.0.0.2:1883":  "",
		"listener.tcp.a = 0.0.0.0:0\nlistener.ws.b = 0.0.0.0:0":            "",
	} {
		_, err := Parse("x", []byte(text+"\n"), disk{}.options())
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
