package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// kindSamples has the commands that store objects of each kind. The test replaces the words in capitals.
func kindSamples() map[string][]string {
	return map[string][]string{
		"setting":        {"set max_client_id_size=77 --all"},
		"user":           {"apply -f USERS", "user set ann max-connections=5 max-sessions=unlimited max-message-rate=7"},
		"owner":          {"apply -f OWNED"},
		"ACL rule":       {"acl add user=ann topic=t access=read"},
		"ban":            {"ban add client-id=noisy"},
		"API key":        {"api-key add key=0123456789abcdef0123", "api-key add key=0123456789abcdef4567 role=worker groups=billing,007"},
		"declared group": {"group add name=billing topic=jobs", "sink add name=archive topic=orders type=http url=WEB secret-file=KEY"},
	}
}

// TestEveryKindSurvives takes an object of each kind through everything that copies objects. The names come from the table
// of kinds, and the values from the export, so an object that either one omits is noticed. Package state tests the snapshot.
func TestEveryKindSurvives(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	var nodes []*realNode
	for i := 1; i <= 5; i++ {
		n := newRealNode(t, i)
		n.start(t)
		nodes = append(nodes, n)
	}
	source, restored, applied, empty, used := nodes[0], nodes[1], nodes[2], nodes[3], nodes[4]
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	join := func(n, to *realNode, flags ...string) string {
		address := strings.TrimSpace(run(t, to, "cluster", "show", "--jq", ".members[0].address"))
		return run(t, n, append([]string{"cluster", "join", "other@" + address}, flags...)...)
	}
	users := write("users:\n  - name: ann\n    password_hash: $7$101$c2FsdHNhbHRzYWx0$c2l4dGVlbiBieXRlcyBvciBtb3Jl\n")
	expand := strings.NewReplacer("USERS", users, "OWNED", write("owner: ops\nbans: [{client_id: owned}]"),
		"KEY", write("whsec_"+strings.Repeat("abcd", 8)), "WEB", startWebService(t).URL)
	for _, kind := range state.Kinds() {
		for _, line := range kindSamples()[kind.Name] {
			run(t, source, strings.Fields(expand.Replace(line))...)
		}
	}
	notes := regexp.MustCompile(`(?m)^warning: .*\n`) // run returns stderr too
	export := func(n *realNode) string { return notes.ReplaceAllString(run(t, n, "export", "--include-secrets"), "") }
	want := export(source)
	expectAll := func(after string, n *realNode) {
		t.Helper()
		if got := export(n); got != want {
			t.Errorf("after %s, the export is\n%s\nwant\n%s", after, got, want)
		}
	}

	backup := filepath.Join(t.TempDir(), "backup")
	run(t, source, "backup", backup)
	run(t, restored, "restore", backup, "--yes")
	expectAll("a restore", restored)
	expectOwner := func(n *realNode) {
		t.Helper()
		if got := run(t, n, "export", "--owner", "ops"); !strings.Contains(got, "client_id: owned") {
			t.Errorf("the owner has lost its ban:\n%s", got)
		}
	}
	expectOwner(restored)
	run(t, applied, "apply", "-f", write(want))
	expectAll("apply", applied)
	names := join(applied, empty, "--dry-run", "--jq", ".result.added")
	for _, kind := range state.Kinds() {
		if kind.Name != "owner" && !strings.Contains(names, `"`+kind.Name+" ") { // a file has at most one owner
			t.Errorf("kindSamples, export or apply lacks the kind %q: %s", kind.Name, names)
		}
	}
	join(source, empty)
	expectAll("a join", empty)
	expectOwner(empty)

	// A cluster that is in use takes only the groups, and the rest is saved.
	run(t, used, "set", "max_client_id_size=66", "--all")
	before, preview := export(used), join(restored, used, "--dry-run")
	if !strings.Contains(preview, "would be replaced by the cluster's values: setting max_client_id_size, user ann") || export(used) != before {
		t.Errorf("the dry run has changed the cluster, or does not name what it would replace: %s", preview)
	}
	saved := strings.Trim(regexp.MustCompile(`\S+\.yaml`).FindString(join(restored, used)), "'")
	if got := export(used); strings.Contains(got, "sha256") || strings.Contains(got, "password_hash") || !strings.Contains(got, "archive") {
		t.Errorf("a cluster in use must take the sink, and no key or user:\n%s", got)
	}
	if info, err := os.Stat(saved); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Fatalf("the saved file is missing or not private: %v, %v", info, err)
	}
	run(t, used, "apply", "-f", saved)
	expectAll("applying the saved file", used)
}
