package clustertest_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// followed starts a trace of a client on one member and checks the events from the others: the
// client's connections, the reason of each end, and a member that was unreachable.
func followed(t *testing.T, nodes []*clustertest.Node) {
	var out lockedBuffer
	trace := exec.Command(filepath.Join(bin(), "mqadmin"), "trace", "client", "client-id=wanderer", "--rate-max=1000", "--socket", nodes[0].Socket())
	trace.Stdout, trace.Stderr = &out, &out
	if err := trace.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- trace.Wait() }()
	t.Cleanup(func() { _ = trace.Process.Kill() })
	shows := func(pattern string) {
		t.Helper()
		await(t, func() error {
			if text := out.String(); !regexp.MustCompile(pattern).MatchString(text) {
				return fmt.Errorf("no %s in:\n%s", pattern, text)
			}
			return nil
		})
	}
	shows(`Z n1@127\.0\.0\.1 No sessions found for client "wanderer"`)
	for _, n := range nodes[1:] {
		c, err := tryConnect(who{Addr: n.MQTT, ID: "wanderer", Version: 5, Durable: true})
		if err != nil {
			t.Fatal(err)
		}
		defer c.drop()
		shows(`Z ` + n.Name + ` <127\.0\.0\.1:\d+> MQTT RECV: CID: "wanderer" CONNECT\(c: "wanderer", v: 5`)
		shows(`Z ` + n.Name + ` <127\.0\.0\.1:\d+> MQTT SEND: CID: "wanderer" CONNACK\(`)
	}
	shows(`Z n2@127\.0\.0\.1 <127\.0\.0\.1:\d+> MQTT SEND: CID: "wanderer" DISCONNECT\(rc: 142\)`)
	shows(`Z n2@127\.0\.0\.1 <127\.0\.0\.1:\d+> Trace session for 127\.0\.0\.1:\d+ stopped: session taken over`)
	nodes[2].Kill()
	shows(`Z n3@127\.0\.0\.1 Cannot trace on n3@127\.0\.0\.1 at the moment: `)
	start(t, nodes[2])
	shows(`Z n3@127\.0\.0\.1 Tracing has started on n3@127\.0\.0\.1`)
	if r := nodes[1].Admin(t.Context(), "trace", "stop_all"); r.Code != 0 {
		t.Errorf("%+v", r)
	}
	if err := <-ended; err != nil {
		t.Errorf("%v: %s", err, out.String())
	}
	shows(`Z n2@127\.0\.0\.1 Trace terminated by external action`)
}
