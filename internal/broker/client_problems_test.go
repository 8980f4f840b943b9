package broker

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// TestLinesOfAClientThatCannotConnect lets one client fail in the usual ways. One search
// for its id must find why; docs/guides/troubleshooting.md shows these lines.
func TestLinesOfAClientThatCannotConnect(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const id, page = "thermo-17", "../../docs/guides/troubleshooting.md"
	dir := t.TempDir()
	console := filepath.Join(dir, "console.log")
	users := authfile.NewPasswordFile(filepath.Join(dir, "users"))
	if err := users.Set("ann", []byte("secret"), authfile.HashOptions{}); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "users"), string(users.Bytes()))
	writeFile(t, filepath.Join(dir, "acl"), "topic read rooms/#\n")
	t.Run("broker", func(t *testing.T) { // its end writes the last lines
		lines := []string{
			"allow_anonymous = off", "plugins.vmq_passwd = on", "vmq_passwd.password_file = " + filepath.Join(dir, "users"),
			"plugins.vmq_acl = on", "vmq_acl.acl_file = " + filepath.Join(dir, "acl"),
		}
		b := testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: console}}, func() []string { return lines }, dir)
		failInTheUsualWays(t, runBroker(t, b), id)
	})
	log, err := os.ReadFile(console)
	if err != nil {
		t.Fatal(err)
	}
	var found strings.Builder
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "client_id="+id) {
			found.WriteString(line)
		}
	}
	doc, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(string(doc), "$ grep client_id="+id)
	command, rest, _ := strings.Cut(rest, "\n")
	shown, tail, ok := strings.Cut(rest, "```")
	if !ok {
		t.Fatalf("%s does not show the search", page)
	}
	if update {
		writeFile(t, page, head+"$ grep client_id="+id+command+"\n"+found.String()+"```"+tail)
		return
	}
	if d := cmp.Diff(timeless(shown), timeless(found.String())); d != "" {
		t.Errorf("%s shows other lines (UPDATE_GOLDEN=1 renews them): %s", page, d)
	}
}

// failInTheUsualWays is a client with wrong names, without permission, twice, and silent.
func failInTheUsualWays(t *testing.T, b *Broker, id string) {
	t.Helper()
	dial := func() *client { return dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default")) }
	join := func() *client {
		t.Helper()
		c := dial()
		if r := c.connect(4, id, "ann", "secret"); r.Failed() {
			t.Fatal(r)
		}
		return c
	}
	closed := func(c *client) {
		t.Helper()
		if p := c.read(); p != nil {
			t.Fatalf("the broker sent %v", p)
		}
	}
	for _, as := range [][2]string{{"anna", "secret"}, {"ann", "Secret"}, {"ann", "SECRET"}, {"ann", "ann"}} {
		if r := dial().connect(4, id, as[0], as[1]); !r.Failed() {
			t.Fatalf("%v was let in", as)
		}
	}
	c := join()
	c.write(&packet.Publish{Topic: "rooms/1", Payload: []byte("21.5")})
	closed(c)
	c = join()
	last := dial()
	last.write(&packet.Connect{
		Version: 4, ClientID: id, CleanStart: true, Username: "ann", HasUsername: true,
		Password: []byte("secret"), HasPassword: true, KeepAlive: 1,
	})
	closed(c)
	if a, ok := last.read().(*packet.Connack); !ok || a.Reason.Failed() {
		t.Fatalf("%+v", a)
	}
	closed(last) // it has been silent
}

// timeless replaces the parts that differ each time.
func timeless(lines string) string {
	lines = regexp.MustCompile(`time=\S+`).ReplaceAllString(lines, "time=T")
	return regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllString(lines, "127.0.0.1:PORT")
}
