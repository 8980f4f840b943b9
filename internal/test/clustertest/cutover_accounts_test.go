package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// startCutOver starts a mosquitto and a single node.
func startCutOver(t *testing.T, settings string) *cutOver {
	t.Parallel()
	c := &cutOver{}
	c.old, _ = startMosquittoWith(t, "sys_interval 1\nset_tcp_nodelay true\n"+settings)
	c.nodes = startCluster(t, 1)
	c.publisher = connect(t, who{Addr: c.old, ID: "publisher", Version: 5})
	return c
}

func (c *cutOver) expectMove(t *testing.T, code int, text string, rows []string, flags ...string) {
	t.Helper()
	args := append(append([]string{"migrate", c.old}, writeClients(t, rows...)...), flags...)
	if r := c.nodes[0].Admin(t.Context(), args...); r.Code != code || !strings.Contains(r.Stderr, text) {
		t.Errorf("want exit code %d and %q, got %+v", code, text, r)
	}
}

func TestSystemMigrateCountsWhatRemainsInMosquitto(t *testing.T) {
	c := startCutOver(t, "")
	rows := []string{c.fillQueue(t, "a", "a", 2, "1", "2"), c.fillQueue(t, "b", "b", 2, "3")}
	c.expectMove(t, 3, "3 found, 2 moved, 1 remain, 0 vanished", rows[:1], "--only=sessions")
	c.expectMove(t, 0, "1 remain", rows[:1], "--only=sessions", "--partial")
	c.expectMove(t, 0, "1 found, 1 moved, 0 remain, 0 vanished", rows, "--only=sessions")
}

// The copies of a broadcast must not make up for the deleted message.
func TestSystemMigrateNoticesWhatMosquittoDeletes(t *testing.T) {
	acl, login := filepath.Join(t.TempDir(), "acl"), filepath.Join(t.TempDir(), "login")
	for file, text := range map[string]string{acl: "topic #\nuser mover\ntopic read $SYS/#\ntopic read news\n", login: "username = mover"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := startCutOver(t, "acl_file "+acl+"\n")
	rows := []string{c.fillQueue(t, "a", "news", 2), c.fillQueue(t, "b", "news", 2, "1", "2"), c.fillQueue(t, "c", "secret", 2, "3")}
	c.expectMove(t, 3, "5 found, 4 moved, 0 remain, 1 vanished", rows, "--only=sessions", "--credentials="+login)
}

func TestSystemMigrateKeepsTopicsAndQoSOfMosquitto(t *testing.T) {
	c := startCutOver(t, "")
	for qos := range byte(3) {
		c.publisher.publish(t, fmt.Sprint("site/state/", qos), "on", qos, true)
	}
	c.fillQueue(t, "a", "site/news", 2, "1")
	rows := []string{"a,news,2"}
	c.expectMove(t, 3, "--strip-prefix=site/", rows, "--only=sessions")
	c.expectMove(t, 0, "1 moved", rows, "--strip-prefix=site/")
	got := runAdminLine(t, c.nodes[0], "retain show --topic --qos --format=csv") + runAdminLine(t, c.nodes[0], "queue show client-id=a --topic --format=csv")
	for _, want := range []string{"\nstate/0,0", "\nstate/1,1", "\nstate/2,2", "\nnews"} {
		if !strings.Contains(got, want) {
			t.Errorf("expected %q in %q", want, got)
		}
	}
}
