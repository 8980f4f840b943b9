package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

func TestMigrationNamesWhatTheClusterRefuses(t *testing.T) {
	t.Parallel()
	n := newRealNode(t, 1)
	if err := os.WriteFile(n.dir+"/acl", []byte("user ann\ntopic read places/bob/#\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.start(t)
	old := &vernemqtest.VerneMQ{}
	for id, filter := range map[string]string{"phone": "places/+/+", "tablet": "places/bob/+", "lamp": "commands", "deep": "1/2/3/4/5/6/7/8/9/10/11"} {
		old.Sessions = append(old.Sessions, vernemqtest.Session{ClientID: id, Subscriptions: []message.Subscription{{Filter: filter}}})
	}
	_, notes := runMigrateFor(t, command.ExitPartial, n, old.Start(t), "--only=sessions", "--dry-run")
	for _, want := range []string{
		`"places/+/+" of client "phone", because they allow only some`, "mqadmin set allow_wide_subscriptions=on --all",
		`"commands" of client "lamp", because they allow none`, "raise topic_max_depth, which is 10",
	} {
		if !strings.Contains(strings.ReplaceAll(notes, `\"`, `"`), want) {
			t.Errorf("the output lacks %s:\n%s", want, notes)
		}
	}
	if strings.Contains(notes, "tablet") {
		t.Errorf("a permitted subscription is reported:\n%s", notes)
	}
}
