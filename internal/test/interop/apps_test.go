package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/autopaho"
	"github.com/eclipse/paho.golang/paho"
	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func applications() []application {
	return []application{
		{"paho.golang", startAutopaho},
		{"paho.mqtt.golang", startPaho3},
		{"paho-python", startPython},
		{"MQTT.js", startMQTTjs},
		{"Node-RED", startNodeRED},
		{"mosquitto-clients", startMosquittoClients},
		{"mosquitto-bridge", startBridge},
	}
}

// run starts a program that ends with the test, which shows its output if it failed.
func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.WaitDelay = patience
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
		if t.Failed() && out.Len() > 0 {
			t.Logf("%s printed:\n%s", cmd.Args, out.String())
		}
	})
}

func startAutopaho(t *testing.T, b *broker, e echo) string {
	server, err := url.Parse(b.url("tcp"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var m *autopaho.ConnectionManager
	ready := make(chan struct{})
	m, err = autopaho.NewConnection(ctx, autopaho.ClientConfig{
		ServerUrls: []*url.URL{server}, KeepAlive: 60, SessionExpiryInterval: durableExpiry,
		ReconnectBackoff: func(int) time.Duration { return 200 * time.Millisecond },
		OnConnectionUp: func(m *autopaho.ConnectionManager, _ *paho.Connack) {
			go func() { // it must not block; a failure shows as a missing message
				_, _ = m.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: e.from, QoS: 2}}})
			}()
		},
		ClientConfig: paho.ClientConfig{
			ClientID: e.id,
			OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
				<-ready
				err := m.PublishViaQueue(ctx, &autopaho.QueuePublish{Publish: &paho.Publish{Topic: e.to, Payload: r.Packet.Payload, QoS: 1}})
				return true, err
			}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	close(ready)
	t.Cleanup(func() {
		cancel()
		<-m.Done()
	})
	return ""
}

func startPaho3(t *testing.T, b *broker, e echo) string {
	o := mqtt.NewClientOptions().AddBroker(b.url("tcp")).SetClientID(e.id).SetProtocolVersion(4).SetCleanSession(false).
		SetAutoReconnect(true).SetMaxReconnectInterval(time.Second).SetConnectRetry(true).SetConnectRetryInterval(200 * time.Millisecond).
		SetOnConnectHandler(func(c mqtt.Client) { c.Subscribe(e.from, 2, nil) }).
		SetDefaultPublishHandler(func(c mqtt.Client, m mqtt.Message) { c.Publish(e.to, 2, false, m.Payload()) })
	c := mqtt.NewClient(o)
	c.Connect()
	t.Cleanup(func() { c.Disconnect(0) })
	return ""
}

func startPython(t *testing.T, b *broker, e echo) string {
	host, port, _ := net.SplitHostPort(b.addr["tcp"])
	python, err := clustertest.FindPaho(t.Context())
	if err != nil {
		return err.Error()
	}
	run(t, exec.Command(python, filepath.Join("testdata", "echo.py"), host, port, e.id, e.from, e.to))
	return ""
}

func startMQTTjs(t *testing.T, b *broker, e echo) string {
	program, modules, err := clustertest.FindNodeModule("mqtt")
	if err != nil {
		return err.Error()
	}
	cmd := exec.Command(program, filepath.Join("testdata", "echo.js"), b.url("tcp"), e.id, e.from, e.to)
	cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
	run(t, cmd)
	return ""
}

// nodeREDSettings: no editor, no port, and no word to its makers.
const nodeREDSettings = `module.exports = {
  flowFile: 'flows.json', httpAdminRoot: false, httpNodeRoot: false, credentialSecret: false, mqttReconnectTime: 500,
  telemetry: { enabled: false, updateNotification: false }, logging: { console: { level: 'warn' } },
};
`

// nodeREDGate keeps messages until "mqtt out" is connected. Messages directly behind CONNACK reach
// it before it knows of the connection, and it drops messages that it cannot send at once.
const nodeREDGate = `
const waiting = context.get('waiting') || [];
if (msg.status) context.set('connected', msg.status.fill === 'green');
else waiting.push(msg);
const ready = context.get('connected') ? waiting.splice(0) : [];
context.set('waiting', waiting);
return [ready];
`

func startNodeRED(t *testing.T, b *broker, e echo) string {
	program, modules, err := clustertest.FindNodeModule("node-red")
	if err != nil {
		return err.Error()
	}
	host, port, _ := net.SplitHostPort(b.addr["tcp"])
	flows, err := json.Marshal([]map[string]any{
		{"id": "tab", "type": "tab", "label": "echo"},
		{
			"id": "broker", "type": "mqtt-broker", "broker": host, "port": port, "clientid": e.id,
			"autoConnect": true, "protocolVersion": "4", "keepalive": "60", "cleansession": false,
		},
		{"id": "in", "type": "mqtt in", "z": "tab", "topic": e.from, "qos": "2", "datatype": "utf8", "broker": "broker", "inputs": 0, "wires": [][]string{{"gate"}}},
		{"id": "state", "type": "status", "z": "tab", "scope": []string{"out"}, "wires": [][]string{{"gate"}}},
		{"id": "gate", "type": "function", "z": "tab", "func": nodeREDGate, "outputs": 1, "wires": [][]string{{"out"}}},
		{"id": "out", "type": "mqtt out", "z": "tab", "topic": e.to, "qos": "2", "retain": "false", "broker": "broker", "wires": [][]string{}},
	})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"settings.js": nodeREDSettings, "flows.json": string(flows)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run(t, exec.Command(program, filepath.Join(modules, "node-red", "red.js"), "--userDir", dir, "--settings", filepath.Join(dir, "settings.js")))
	return ""
}

// startMosquittoClients has mosquitto_sub, which reconnects, and for each message a
// mosquitto_pub.
func startMosquittoClients(t *testing.T, b *broker, e echo) string {
	lib := mosquittos()[0]
	if why := lib.missing("tcp"); why != "" {
		return why
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	p, err := connectMosquitto(ctx, b, "tcp", "mqttv311", who{ID: e.id, Filter: e.from, Durable: true})
	if err != nil {
		t.Fatal(err)
	}
	running, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			m, err := p.Next(running)
			if err != nil { // the test has ended
				return
			}
			// The broker may stop before mosquitto_pub has its acknowledgement.
			_ = poll.Await(running, func() error { return p.Publish(running, received{Topic: e.to, Payload: m.Payload, QoS: 1}) })
		}
	}()
	t.Cleanup(func() {
		stop()
		<-done
		p.Drop()
	})
	return ""
}

// startBridge has a mosquitto that bridges both topics in both directions, with its
// other settings at their defaults, and an application there.
func startBridge(t *testing.T, b *broker, e echo) string {
	program, err := exec.LookPath("mosquitto")
	if err != nil {
		program = "/usr/sbin/mosquitto" // not in every user's path
	}
	if _, err := os.Stat(program); err != nil {
		return "mosquitto is not installed (Debian package mosquitto)"
	}
	addr, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(addr)
	file := filepath.Join(t.TempDir(), "mosquitto.conf")
	text := fmt.Sprintf("listener %s %s\nallow_anonymous true\nconnection %s\naddress %s\ntopic %s both 2\ntopic %s both 2\nrestart_timeout 1\n",
		port, host, e.id, b.addr["tcp"], e.from, e.to)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, exec.Command(program, "-c", file))
	return startPaho3(t, &broker{addr: map[string]string{"tcp": addr}}, e)
}
