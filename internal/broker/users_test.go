package broker

import (
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

func TestDeletionsReachConnectedClients(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = off", "plugins.vmq_acl = off")
		service := b.users.newService()
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		clients := map[string]*client{}
		for _, name := range []string{"ann", "bob"} {
			must(service.AddUser(t.Context(), &pb.AddUserRequest{Name: name, Password: "secret"}))
			must(service.AddRule(t.Context(), &pb.AddRuleRequest{User: name, Topic: "a/#", Access: "read"}))
			c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
			if c.connect(5, name, name, "secret").Failed() || c.subscribe("a/1").Failed() || !c.publish("a/1").Failed() {
				t.Fatalf("%s does not have exactly the access of the rule", name)
			}
			clients[name] = c
		}

		must(service.DeleteRule(t.Context(), &pb.DeleteRuleRequest{User: "ann", Topic: "a/#"}))
		must(service.DeleteUser(t.Context(), &pb.DeleteUserRequest{Name: "ann"}))
		if d, ok := clients["ann"].read().(*packet.Disconnect); !ok || d.Reason != packet.AdministrativeAction {
			t.Errorf("ann got %v", d)
		}
		if !dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default")).connect(5, "ann", "ann", "secret").Failed() {
			t.Error("ann can log in again")
		}
		if clients["bob"].subscribe("a/2").Failed() || len(b.router.Subscriptions(message.SessionID{ClientID: "bob"})) != 2 {
			t.Error("bob is affected")
		}
	})
}

// Files of a few megabytes with very short entries need more than the whole budget. They are invalid too, which only
// parsing would show.
func TestUploadBeyondTheBudgetIsRefusedUnparsed(t *testing.T) {
	b := serveBroker(t, allModules, "memory_budget = 128MB")
	secret := key(t, b, apikey.Management, "")
	for path, field := range map[string]string{"users/import": "acl_file", "manifest": "manifest"} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		file, _ := form.CreateFormFile(field, "file")
		io.WriteString(file, strings.Repeat("a:\n", 1<<20))
		form.Close()
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addressOf(t, b, "listener.http.default")+"/api/v3/"+path, &body)
		req.Header.Set("Content-Type", form.FormDataContentType())
		req.SetBasicAuth(secret, "")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		answer, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.Contains(string(answer), "raise memory_budget") {
			t.Errorf("%s: %s", path, answer)
		}
	}
}

// A form may exceed the limit of other requests. One that is refused or cut short imports nothing.
func TestUploadOverREST(t *testing.T) {
	b := serveBroker(t, allModules, "admin.max_upload_size = 2MB")
	admin, operator := key(t, b, apikey.Management, ""), key(t, b, apikey.Management, "operator")
	for _, c := range []struct {
		name, secret, option string
		padding, cut         int
		want                 string
		rules                int
	}{
		{name: "role", secret: operator, want: "ROLE_TOO_LOW"},
		{name: "too large", secret: admin, padding: 2 << 20, want: "admin.max_upload_size"},
		{name: "cut short", secret: admin, padding: 1 << 20, cut: 1000, want: "reading the form"},
		{name: "option in the form", secret: admin, option: "dry_run", want: "put options in the query string"},
		{name: "valid", secret: admin, padding: 1 << 20, want: `"changed":true`, rules: 1},
	} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		file, _ := form.CreateFormFile("acl_file", "vmq.acl")
		fmt.Fprintf(file, "topic read a\n#%s\n", strings.Repeat("x", c.padding))
		if c.option != "" {
			form.WriteField(c.option, "true")
		}
		form.Close()
		body.Truncate(body.Len() - c.cut)
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addressOf(t, b, "listener.http.default")+"/api/v3/users/import", &body)
		req.Header.Set("Content-Type", form.FormDataContentType())
		req.SetBasicAuth(c.secret, "")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(c.name, err)
		}
		answer, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err := b.meta.Sync(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := b.meta.View().Accounts().RuleCount(); !strings.Contains(string(answer), c.want) || n != c.rules {
			t.Errorf("%s: %d rules, %s", c.name, n, answer)
		}
	}
}
