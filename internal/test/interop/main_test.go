package interop

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

func TestMain(m *testing.M) { os.Exit(clustertest.Main(m)) }

// patience bounds every single wait.
const patience = 20 * time.Second * clustertest.Slowdown

// broker is a broker process with one listener of each kind.
type broker struct {
	node   *clustertest.Node
	addr   map[string]string // by transport
	caFile string
	roots  *x509.CertPool
}

// startBroker runs the broker until the test ends. It must not have crashed
// by then.
func startBroker(t *testing.T) *broker {
	t.Helper()
	dir := t.TempDir()
	ca := certtest.NewCA()
	cert, key := ca.Issue("broker", certtest.Hosts("127.0.0.1"), certtest.OnlyFor(x509.ExtKeyUsageServerAuth)).Files(t)
	b := &broker{addr: map[string]string{}, caFile: ca.File(t), roots: ca.Pool()}
	settings := []string{"allow_anonymous = on", "log.crash = on"}
	for transport, kind := range map[string]string{"tls": "ssl", "ws": "ws", "wss": "wss"} {
		addr, err := machine.FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		b.addr[transport] = addr
		settings = append(settings, "listener."+kind+".default = "+addr)
		if transport != "ws" {
			settings = append(settings, "listener."+kind+".certfile = "+cert, "listener."+kind+".keyfile = "+key)
		}
	}
	n, err := clustertest.New(clustertest.Config{Bin: clustertest.Bin(), Dir: filepath.Join(dir, "node"), Name: "n1@127.0.0.1", Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	b.node, b.addr["tcp"] = n, n.MQTT
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := n.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Stop(patience); err != nil {
			t.Error(err)
		}
		if text, _ := os.ReadFile(filepath.Join(n.Dir, "log", "crash.log")); len(text) > 0 {
			t.Errorf("the broker's crash log:\n%s", text)
		}
		if t.Failed() {
			t.Logf("the broker printed last:\n%s", n.Tail())
		}
	})
	return b
}

// url returns the address for clients of a transport.
func (b *broker) url(transport string) string {
	scheme := map[string]string{"tcp": "mqtt", "tls": "mqtts", "ws": "ws", "wss": "wss"}[transport]
	path := ""
	if transport == "ws" || transport == "wss" {
		path = "/mqtt"
	}
	return scheme + "://" + b.addr[transport] + path
}

// tls is a client's configuration that trusts the test's authority only.
func (b *broker) tls() *tls.Config {
	return &tls.Config{RootCAs: b.roots, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12}
}
