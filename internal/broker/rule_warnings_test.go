package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDoubtfulRulesGetTheSameWarningEverywhere(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vmq.acl")
	b := serveBroker(t, "plugins.vmq_acl = on", "vmq_acl.acl_file = "+path)
	runAdmin(t, b, "", "acl", "add", "user=zoe", "topic=$SYS/#", "access=read")
	for denied, want := range map[string]string{
		"plant/*":            `the * in "plant/*" is literal text`,
		"write plant/secret": `the word "write" is part of the topic filter`,
		"#":                  `the rule on "$SYS/#" has no effect, because the deny rule on "#" overrides it`,
	} {
		acl := "user zoe\ntopic read $SYS/#\ntopic deny " + denied + "\n"
		manifest := fmt.Sprintf("rules: [{user: zoe, topic: $SYS/#, access: read}, {user: zoe, topic: %q, access: deny}]", denied)
		if err := os.WriteFile(path, []byte(acl), 0o600); err != nil {
			t.Fatal(err)
		}
		got := map[string]string{"file": strings.Join(ListPluginWarnings(b.cfg), "\n")}
		_, got["import"] = runAdmin(t, b, acl, "user", "import", "acl-file=-", "--dry-run")
		_, got["apply"] = runAdmin(t, b, manifest, "apply", "-f", "-", "--dry-run")
		_, got["command"] = runAdmin(t, b, "", "acl", "add", "user=zoe", "topic="+denied, "access=deny", "--dry-run")
		for source, warnings := range got {
			if !strings.Contains(warnings, want) {
				t.Errorf("%s: deny %s got the warnings %q", source, denied, warnings)
			}
		}
	}
}
