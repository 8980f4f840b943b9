package broker

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestEmptyNodeOfAClusterWaitsBeforeItServes(t *testing.T) {
	const cookie, never = "distributed_cookie = a-cookie-of-some-length", time.Minute
	const port, wait = "listener.vmq.clustering = 127.0.0.1:44053", "cluster.startup_wait = 20s" // the network is simulated
	certificate := certtest.SelfSigned("mqadmin CA test")
	cert, key := certificate.Files(t)
	for name, c := range map[string]struct {
		lines []string
		want  time.Duration
	}{
		"single node":    {nil, 0},
		"cookie":         {[]string{cookie, port, wait}, 20 * time.Second},
		"any port":       {[]string{cookie, wait}, 0},
		"of broker init": {[]string{cookie, port, "admin.certfile = " + cert, "admin.keyfile = " + key, "admin.cafile = " + cert}, never},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				ctx, stop := context.WithTimeout(t.Context(), never)
				defer stop()
				b, began, waited := testBroker(t, t.TempDir(), c.lines...), time.Now(), never
				err := b.Run(ctx, func(text string) {
					if strings.HasPrefix(text, "broker serves") {
						waited = time.Since(began)
						stop()
					}
				})
				if err != nil || waited.Round(time.Second) != c.want {
					t.Errorf("the node has waited for %v, want %v: %v", waited, c.want, err)
				}
			})
		})
	}
}
