package authfile

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A missing file is named as the cause of refusals.
func TestCauseOfMissingFile(t *testing.T) {
	o := FileOptions{Path: "/etc/none", ReadFile: (&memory{err: fs.ErrNotExist}).read}
	r := hook.New(hook.Options{})
	for name, plugin := range map[string]any{PasswdName: NewPasswd(o), ACLName: NewACL(o)} {
		if err := r.Attach(name, plugin); err != nil {
			t.Fatal(err)
		}
	}
	chain, c := r.Default(), client("u")
	s := &hook.Subscribe{Client: c, Subscriptions: []message.Subscription{{Filter: "a"}, {Filter: "b"}}}
	chain.AuthOnSubscribe(t.Context(), s)
	for what, cause := range map[string]string{
		"register":  chain.AuthOnRegister(t.Context(), register("u", "p"), false).Cause,
		"anonymous": chain.AuthOnRegister(t.Context(), &hook.Register{}, false).Cause,
		"publish":   chain.AuthOnPublish(t.Context(), &hook.Publish{Client: c, Topic: "a"}).Cause,
		"subscribe": s.Cause,
	} {
		want := "/etc/none"
		if what == "anonymous" {
			want = "allow_anonymous"
		}
		if !strings.Contains(cause, want) {
			t.Errorf("%s: cause %q does not name %s", what, cause, want)
		}
	}
}
