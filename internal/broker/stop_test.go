package broker

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest/runner"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// testBroker makes a broker in dir that listens on free ports of loopback, with
// further lines of configuration.
func testBroker(t testing.TB, dir string, lines ...string) *Broker {
	t.Helper()
	return testBrokerWith(t, logging.Options{}, func() []string { return lines }, dir)
}

// testBrokerWith is testBroker with a log, and lines that may change.
func testBrokerWith(t testing.TB, logs logging.Options, lines func() []string, dir string) *Broker {
	t.Helper()
	read := func() (*config.Config, error) {
		return config.Parse("test.conf", []byte(testConfig(dir)+strings.Join(lines(), "\n")+"\n"), config.Options{})
	}
	cfg, err := read()
	if err != nil {
		t.Fatal(err)
	}
	return newBroker(t, logs, Options{Config: cfg, Reread: read, Commands: cli.Answer})
}

// newBroker makes a broker with a log that is closed at the end of the test.
func newBroker(t testing.TB, logs logging.Options, o Options) *Broker {
	t.Helper()
	log, err := logging.New(logs)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	o.Logger, o.System = log, cmp.Or(o.System, chooseSystem(t))
	b, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// testConfig puts everything into dir and all listeners on free ports.
func testConfig(dir string) string {
	return fmt.Sprintf("data_dir = %[1]s/data\nrun_dir = %[1]s/run\nlog_dir = %[1]s/log\nallow_anonymous = on\nplugins.vmq_passwd = off\nplugins.vmq_acl = off\n"+
		"listener.tcp.default = 127.0.0.1:0\nlistener.vmq.clustering = 127.0.0.1:0\nlistener.http.default = 127.0.0.1:0\ncluster.startup_wait = 0s\n", dir)
}

// connect sends CONNECT and waits for its answer.
func connect(t testing.TB, address, client string, clean bool) {
	t.Helper()
	conn, err := dial(t, "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c := &mqtttest.Conn{Conn: conn, Timeout: time.Minute}
	if _, err := c.Connect(&packet.Connect{Version: 4, ClientID: client, CleanStart: clean, KeepAlive: 60}); err != nil {
		t.Fatal(err)
	}
}

// The ends of connections that a stop closes are registered in the cluster before the node has
// stopped, so it need not be declared down first.
func TestStopNotesTheEndsOfConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		b := testBroker(t, dir)
		running := runner.Start(t, b)
		const clients = 20
		for i := range clients {
			connect(t, b.listenerSet.mqttAddresses(), fmt.Sprint("clean", i), true)
			connect(t, b.listenerSet.mqttAddresses(), fmt.Sprint("kept", i), false)
		}
		if err := running.Stop(); err != nil {
			t.Fatal(err)
		}
		again := testBroker(t, dir)
		defer again.close()
		for i := range clients {
			if _, ok := again.meta.Session(message.SessionID{ClientID: fmt.Sprint("clean", i)}); ok {
				t.Errorf("clean%d is still registered", i)
			}
			if s, ok := again.meta.Session(message.SessionID{ClientID: fmt.Sprint("kept", i)}); !ok || s.IsConnected() {
				t.Errorf("kept%d is registered as connected", i)
			}
		}
	})
}
