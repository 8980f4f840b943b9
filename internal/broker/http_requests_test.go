package broker

import (
	"encoding/json"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// A query that cannot be read completely is refused, because the rest of it asks for more.
func TestMalformedQueriesAreRefused(t *testing.T) {
	b := serveBroker(t, append(openACL(t), everyModule, "plugins.vmq_http_pub = on")...)
	secret := key(t, b, apikey.Management, "")
	rest, clients := newHTTPCaller(t, b, secret), newHTTPCaller(t, b, key(t, b, apikey.API2, ""))
	publisher, browser := newHTTPCaller(t, b, key(t, b, apikey.Publish, "")), logIn(t, b, secret)
	enter(t, b, "dev", packet.Connect{CleanStart: true})
	publisher.expect("POST", "/restmqtt/api/v1/publish?topic=kept&retain=true&qos=1", "x", 200, "")
	for _, c := range []struct {
		caller       httpCaller
		method, path string
	}{
		{rest, "DELETE", "/api/v3/retained?topic=%23&mountpoint=site;7"},
		{rest, "DELETE", "/api/v3/retained?topic=%23&mountpoint=100%"},
		{rest, "DELETE", "/api/v3/retained?topic=%23&validate_only=true;"},
		{rest, "DELETE", "/api/v3/retained?topic=a&topic=%23"},
		{rest, "DELETE", "/api/v3/settings?key=x;"},
		{rest, "DELETE", "/api/v3/settings?key="},
		{rest, "GET", "/api/v3/sessions?filters=client_id=a;b"},
		{rest, "GET", "/api/v1/retain/delete?--topic=%23&--mountpoint=100%"},
		{clients, "GET", "/api/v2/disconnect?client_id=dev&mountpoint=site;7"},
		{clients, "GET", "/api/v2/disconnect?client_id=dev&mountpoint=&mountpoint=site"},
		{publisher, "POST", "/restmqtt/api/v1/publish?topic=kept&qos=1;retain=true"},
		{browser, "GET", "/console/client?id=dev&mountpoint=site;7"},
	} {
		c.caller.expect(c.method, c.path, "", 400, "")
	}
	rest.expect("GET", "/api/v3/retained", "", 200, "kept")
	clients.expect("GET", "/api/v2/client?client_id=dev", "", 200, "online")
	rest.expect("GET", "/api/v3/sessions?filters=client_id=a%3Bb&filters=user=x&page_token=", "", 200, `"rows":[]`)
}

func TestEveryRESTErrorIsJSON(t *testing.T) {
	b := serveBroker(t, everyModule)
	valid, crossSite := newHTTPCaller(t, b, key(t, b, apikey.Management, "")), newHTTPCaller(t, b, "")
	crossSite.header.Set("Sec-Fetch-Site", "cross-site")
	for _, c := range []struct {
		caller       httpCaller
		method, path string
		status       int
		code         string
	}{
		{newHTTPCaller(t, b, "wrong"), "GET", "/node", 401, "NOT_AUTHENTICATED"},
		{crossSite, "GET", "/node", 403, "FORBIDDEN"},
		{valid, "GET", "/nothing", 404, "NOT_FOUND"},
		{valid, "PUT", "/node", 405, "METHOD_NOT_ALLOWED"},
		{valid, "GET", "/node?a;b", 400, "INVALID_ARGUMENT"},
	} {
		resp, text := c.caller.send(c.method, "/api/v3"+c.path, "")
		var body struct {
			Error struct{ Code, Message string }
		}
		err := json.Unmarshal([]byte(text), &body)
		if resp.StatusCode != c.status || resp.Header.Get("Content-Type") != "application/json" ||
			err != nil || body.Error.Code != c.code || body.Error.Message == "" {
			t.Errorf("%s %s: %s, %s: %s", c.method, c.path, resp.Status, resp.Header.Get("Content-Type"), text)
		}
	}
}

// Commands work over HTTP also if their keys have the name of a flag of the program.
func TestCommandsOverHTTP(t *testing.T) {
	b := serveBroker(t, everyModule)
	c := newHTTPCaller(t, b, key(t, b, apikey.Management, ""))
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(address)
	where, other := "?address=127.0.0.1&port="+port, "?key="+strings.Repeat("k", 32)
	enter(t, b, "pump", packet.Connect{CleanStart: true})
	for _, line := range [][2]string{
		{"listener/start" + where, ""},
		{"listener/stop" + where, ""},
		{"listener/restart" + where, ""},
		{"listener/delete" + where, ""},
		{"api-key/add" + other, ""},
		{"api-key/add" + other, ""},
		{"api-key/delete" + other, ""},
		{"config/reset?key=max_inflight_messages", ""},
		{"config/show?app=vmq_server&--key=max_inflight_messages", "max_inflight_messages"},
		{"ban/add?address=192.0.2.7", ""},
		{"ban/delete?address=192.0.2.7", ""},
		{"session/show?--client_id=pump&--is_online=&--node", `"is_online":true`},
		{"session/show?--client_id=&--peer_host=", `{"client_id":"pump","peer_host":"127.0.0.1"}`},
		{"session/show?--client_id&--mountpoint==", `"pump"`},
		{"session/disconnect?client-id=pump&--cleanup=&--mountpoint=", "Done"},
	} {
		if text := c.expect("GET", "/api/v1/"+line[0], "", 200, line[1]); strings.Contains(text, `"alert"`) {
			t.Errorf("%s: %s", line[0], text)
		}
	}
}

func TestMetricsAreDigits(t *testing.T) {
	b := serveBroker(t)
	b.metrics.Counter("large", "A large number.").Add(1_209_636)
	text := newHTTPCaller(t, b, "").expect("GET", "/metrics", "", 200, "} 1209636\n")
	if found := regexp.MustCompile(`(?m)^[^#].*\de\+\d.*`).FindString(text); found != "" {
		t.Errorf("not in digits: %s", found)
	}
}
