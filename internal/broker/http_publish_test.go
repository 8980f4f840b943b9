package broker

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/httppub"
)

// TestSystemPublishOverHTTP publishes in all three forms, and sends invalid requests.
func TestSystemPublishOverHTTP(t *testing.T) {
	dir := t.TempDir()
	users := authfile.NewPasswordFile(filepath.Join(dir, "passwd"))
	for name, password := range map[string]string{"u": "p", "fixed": "secret"} {
		if err := users.Set(name, []byte(password), authfile.HashOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, filepath.Join(dir, "passwd"), string(users.Bytes()))
	writeFile(t, filepath.Join(dir, "acl"), "pattern fixed/%c\nuser u\ntopic lab/#\n")
	b := testBroker(t, dir, allModules, "plugins.vmq_http_pub = on", "allow_anonymous = off", "plugins.vmq_passwd = on", "plugins.vmq_acl = on",
		"vmq_passwd.password_file = "+filepath.Join(dir, "passwd"), "vmq_acl.acl_file = "+filepath.Join(dir, "acl"), "max_message_size = 1000",
		"listener.http.fixed = 127.0.0.1:0", "listener.http.fixed.http_modules = [vmq_http_pub]", "listener.http.fixed.http_module.vmq_http_pub.auth.mode = noauth",
		"listener.http.fixed.http_modules.vmq_http_pub.mqtt_auth.mode = predefined", "listener.http.fixed.http_modules.vmq_http_pub.mqtt_auth.user = fixed",
		"vmq_http_pub.mqtt_auth.password = secret", "vmq_http_pub.mqtt_auth.client_id = rest")
	runBroker(t, b)
	const path = "/restmqtt/api/v1/publish"
	own, fixed := "http://"+addressOf(t, b, "listener.http.default")+path, "http://"+addressOf(t, b, "listener.http.fixed")+path
	secret := key(t, b, apikey.Publish, "")
	reader := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
	if r := reader.connect(5, "reader", "u", "p"); r.Failed() {
		t.Fatal(r)
	}
	reader.watch("lab/#")
	who := []string{"-H", "user: u", "-H", "password: p", "-H", "client_id: rest1"}
	for _, c := range []struct {
		url, want string
		args      []string
		message   *packet.Publish
	}{
		{
			own, "200 Published",
			[]string{"-d", `{"topic":"lab/t","payload":"21.5","qos":1,"user":"u","password":"p","client_id":"rest1"}`},
			&packet.Publish{Topic: "lab/t", Payload: []byte("21.5"), QoS: 1},
		},
		{
			own + "?encoding=base64",
			"200 Published",
			[]string{"-d", `{"topic":"lab/t","payload":"AP8=","qos":"0","retain":"false","user":"u","password":"p","user_properties":[{"a":"b","c":"d"}]}`},
			&packet.Publish{
				Topic: "lab/t", Payload: []byte{0, 255},
				Properties: &message.Properties{User: []message.UserProperty{{Name: "a", Value: "b"}, {Name: "c", Value: "d"}}},
			},
		},
		{
			own,
			"200 Published",
			append(who, "-H", "topic: lab/h", "-H", "qos: 1", "-H", `user_properties: [{"a":"b"}]`,
				"-H", "Content-Type: application/octet-stream", "--data-binary", "any\x01bytes"),
			&packet.Publish{
				Topic: "lab/h", Payload: []byte("any\x01bytes"), QoS: 1,
				Properties: &message.Properties{User: []message.UserProperty{{Name: "a", Value: "b"}}},
			},
		},
		{
			own + "?topic=lab/q&qos=1&user=u&password=p&client_id=x", "200 Published",
			[]string{"-X", "PUT", "-H", "Accept: application/json", "-d", "q"},
			&packet.Publish{Topic: "lab/q", Payload: []byte("q"), QoS: 1},
		},
		{own, "401 Authentication failure.", []string{"-d", `{"topic":"lab/t","payload":"x","user":"u","password":"wrong"}`}, nil},
		{own, "401 Authentication failure.", []string{"-d", `{"topic":"lab/t","payload":"x"}`}, nil},
		{own, "403 not allowed to publish to this topic: other/t", append(who, "-H", "topic: other/t", "-d", "x"), nil},
		{own + "?topic=lab/t", "400 the topic is in both the header and the URL", append(who, "-H", "topic: lab/t", "-d", "x"), nil},
		{own + "?topic=lab/%23", "400 topic: topic name contains a wildcard", append(who, "-d", "x"), nil},
		{own + "?topic=%24SYS/x", "400 topic: the topics below $SYS", append(who, "-d", "x"), nil},
		{own + "?topic=lab/t&qos=3", `400 invalid qos "3": valid values are {0|1|2}`, append(who, "-d", "x"), nil},
		{own, "400 the body is not a JSON object", []string{"-d", `{"topic":`}, nil},
		{own, "400 payload is missing or is not a string", []string{"-d", `{"topic":"lab/t","payload":{"a":1}}`}, nil},
		{own + "?encoding=hex", "400 encoding=hex: valid values are {plain|base64}", []string{"-d", `{"topic":"lab/t","payload":"x"}`}, nil},
		{
			own + "?topic=lab/t&user=u&password=p", "413 the message is too large: topic, properties and payload exceed max_message_size",
			[]string{"-d", strings.Repeat("x", 1001)},
			nil,
		},
		{own + "?topic=lab/t", "405 ", []string{"-X", "GET"}, nil},
		{fixed + "?topic=fixed/rest&user=u&password=wrong", "200 Published", []string{"-d", "x"}, nil},
		{fixed + "?topic=lab/t&user=u&password=p", "403 ", []string{"-d", "x"}, nil},
	} {
		status, body := curl(t, append([]string{"-H", "x-api-key: " + secret}, append(c.args, c.url)...)...)
		if got := status + " " + body; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s %q: %.300s, want %s", c.url, c.args, got, c.want)
		}
		if c.message == nil {
			continue
		}
		got, ok := reader.read().(*packet.Publish)
		if !ok {
			t.Fatalf("%s %q: no message came", c.url, c.args)
		}
		got.PacketID = 0
		if got.Topic != c.message.Topic || string(got.Payload) != string(c.message.Payload) || got.QoS != c.message.QoS ||
			!cmp.Equal(c.message.Properties, got.Properties) {
			t.Errorf("%s %q: %+v", c.url, c.args, got)
		}
	}
	if n := metric(b, "http_pub_published"); n != 5 {
		t.Errorf("%d published", n)
	}
	if _, err := b.plugins.SwitchPlugin(httppub.Name, false, false); err != nil {
		t.Fatal(err)
	}
	if status, body := curl(t, "-d", "x", fixed+"?topic=fixed/rest"); status != "404" {
		t.Errorf("without the plugin: %s %s", status, body)
	}
}
