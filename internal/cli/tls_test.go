package cli

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/test/admintest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestRemoteBrokerNeedsMutualTLS(t *testing.T) {
	ca, stranger := certtest.NewCA(), certtest.NewCA()
	b := &broker{reg: metrics.New()}
	srv, err := admin.New(admin.Config{
		Name: nodeName, Cluster: b, Joiner: b, Leaver: b, Recovery: b, Owners: b, Node: b, Sessions: b, LocalSessions: b,
		Retained: retained{}, Routes: routes{}, Peers: b, Metrics: b.reg, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l, admin.TLSTransport(admin.ServerTLS(admintest.ServerConfig(t, ca, true)))) }()
	defer func() { srv.Shutdown(t.Context()); <-done }()

	caFile := ca.File(t)
	goodCert, goodKey := ca.Issue("ops", certtest.Unit("operator")).Files(t)
	badCert, badKey := stranger.Issue("ops", certtest.Unit("operator")).Files(t)
	noneCert, noneKey := ca.Issue("mqtt-client").Files(t)
	for name, tc := range map[string]struct {
		line string
		code int
		text string // in stderr
	}{
		"allowed": {"metrics reset --server-name localhost --cacert " + caFile + " --cert " + goodCert + " --key " + goodKey, 0, ""},
		"role too low": {
			"cluster join a@h --server-name localhost --cacert " + caFile + " --cert " + goodCert + " --key " + goodKey,
			4, "certificate ops has the role operator, but this call requires admin",
		},
		"no role": {
			"node ping --server-name localhost --cacert " + caFile + " --cert " + noneCert + " --key " + noneKey,
			4, "use an account or an API key with the role viewer",
		},
		"other authority":  {"node ping --server-name localhost --cacert " + caFile + " --cert " + badCert + " --key " + badKey, 5, "error: node ping: "},
		"wrong broker":     {"node ping --server-name localhost --cacert " + stranger.File(t) + " --cert " + goodCert + " --key " + goodKey, 5, "unknown authority"},
		"wrong name":       {"node ping --cacert " + caFile + " --cert " + goodCert + " --key " + goodKey, 5, "cannot reach a broker at 127.0.0.1:"},
		"without any":      {"node ping", 2, "or an API key (--token-file, MQADMIN_TOKEN)"},
		"socket as well":   {"node ping --socket x", 2, "cannot be used together"},
		"not an authority": {"node ping --cacert " + goodKey + " --cert " + goodCert + " --key " + goodKey, 2, "no usable certificate"},
	} {
		var stdout, stderr bytes.Buffer
		args := append([]string{"mqadmin", "--address", l.Addr().String()}, strings.Fields(tc.line)...)
		code := Run(t.Context(), args, System{In: strings.NewReader(""), Out: &stdout, Err: &stderr, Getenv: func(string) string { return "" }})
		if code != tc.code || !strings.Contains(stderr.String(), tc.text) {
			t.Errorf("%s: exit %d, want %d: %s", name, code, tc.code, &stderr)
		}
	}
}
