package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// tryLogin returns a new client of the default listener, and the answer to its CONNECT.
func tryLogin(t *testing.T, b *Broker, id, user, password string) (*client, packet.Reason) {
	c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
	return c, c.connect(packet.V5, id, user, password)
}

func replaceFile(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestSessionBelongsToItsUser(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t)
		runAdmin(t, b, "secret", "user", "add", "name=ann", "--password-stdin")
		connect := func(user string, isClean bool) (*client, *packet.Connack) {
			c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
			c.write(&packet.Connect{
				Version: packet.V5, ClientID: "gate 1", Username: user, HasUsername: true, CleanStart: isClean, SessionExpiry: 3600, HasSessionExpiry: true,
				Password: []byte("secret"), HasPassword: true,
			})
			return c, c.read().(*packet.Connack)
		}
		ann, _ := connect("ann", false)
		ann.hangUp()
		if _, ack := connect("bob", true); !strings.HasSuffix(ack.ReasonString, "mqadmin session hand-over client-id='gate 1' user=NAME") {
			t.Fatalf("bob got %+v", ack)
		}
		if _, ack := connect("ann", false); !ack.SessionPresent {
			t.Errorf("ann got %+v", ack)
		}
		runAdmin(t, b, "", "session", "disconnect", "client-id=gate 1", "--cleanup")
		if _, ack := connect("bob", true); ack.Reason.Failed() {
			t.Errorf("after the command, bob got %+v", ack)
		}
	})
}

// The settings are those of the packages.
func TestOpenAccessExcludesStoredUsers(t *testing.T) {
	acl := replaceFile(t, filepath.Join(t.TempDir(), "acl"), "topic #\ntopic read news\n")
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = on", "plugins.vmq_acl = on", "vmq_acl.acl_file = "+acl, "vmq_acl.open_to_stored_users = off")
		password, _ := runAdmin(t, b, "", "user", "add", "name=bob", "--generate-password")
		runAdmin(t, b, "", "acl", "add", "user=bob", "topic=bob/#", "access=readwrite")
		for _, wrong := range []string{"", "guess"} {
			if _, r := tryLogin(t, b, "bob", "bob", wrong); !r.Failed() {
				t.Errorf("bob logs in with %q", wrong)
			}
		}
		bob, r := tryLogin(t, b, "bob", "bob", strings.TrimSpace(password))
		if r.Failed() || bob.publish("bob/1").Failed() || bob.subscribe("bob/#").Failed() || bob.subscribe("news").Failed() {
			t.Errorf("bob lacks a permission; the login was %v", r)
		}
		if !bob.subscribe("$share/billing/jobs/#").Failed() || !bob.publish("jobs/1").Failed() {
			t.Error("bob may use all topics")
		}
		if out, _ := runAdmin(t, b, "", "acl", "check", "user=bob", "topic=jobs/1", "access=read"); strings.Contains(out, acl) {
			t.Errorf("acl check:\n%s", out)
		}
		if guest, r := tryLogin(t, b, "guest", "guest", ""); r.Failed() || guest.subscribe("jobs/#").Failed() {
			t.Errorf("a client that is not a stored user is refused; the login was %v", r)
		}
		if table, _ := b.meta.Accounts(); !strings.HasPrefix(table.Hash("bob"), "$7$1$") || len(password) < 26 {
			t.Errorf("a generated password of %d characters has the hash %.10s", len(password), table.Hash("bob"))
		}
	})
}

func TestChangedFilesReachConnectedClients(t *testing.T) {
	dir := t.TempDir()
	_, hash, _ := authfile.GeneratePassword()
	password, known, _ := authfile.GeneratePassword()
	const rules = "user ann\ntopic #\n"
	acl := replaceFile(t, filepath.Join(dir, "acl"), rules+"user bob\ntopic read wages\ntopic read news\n")
	passwd := replaceFile(t, filepath.Join(dir, "passwd"), fmt.Sprintf("ann:%[1]s\nbob:%[1]s\neve:%[1]s\n", known))
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = off", "plugins.vmq_acl = on", "vmq_acl.acl_file = "+acl,
			"plugins.vmq_passwd = on", "vmq_passwd.password_file = "+passwd)
		clients := map[string]*client{}
		for _, name := range []string{"ann", "bob", "eve"} {
			clients[name], _ = tryLogin(t, b, name, name, password)
		}
		if clients["bob"].subscribe("wages").Failed() || clients["bob"].subscribe("news").Failed() {
			t.Fatal("bob cannot subscribe")
		}
		runAdmin(t, b, password, "user", "add", "name=ann", "--password-stdin") // as after an import
		replaceFile(t, acl, rules+"user bob\ntopic read news\n")
		replaceFile(t, passwd, "bob:"+hash+"\n")
		time.Sleep(21 * time.Second) // the files are read every 10 seconds, and the first reading may be too early to take access away
		for _, c := range clients {
			c.nc.SetDeadline(time.Now().Add(time.Minute))
		}
		if d, ok := clients["eve"].read().(*packet.Disconnect); !ok || d.Reason != packet.AdministrativeAction {
			t.Errorf("eve got %v", d)
		}
		if clients["ann"].publish("wages").Failed() || clients["ann"].publish("news").Failed() {
			t.Fatal("ann cannot publish")
		}
		clients["bob"].expectMessage("news")
	})
}
