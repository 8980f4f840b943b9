package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestSuspiciousRulesGetTheSameWarningEverywhere(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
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
	})
}

func TestConflictWithStoredRuleGetsAWarning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t)
		runAdmin(t, b, "", "acl", "add", "user=zoe", "topic=a/b", "access=write")
		got := map[string]string{}
		_, got["import"] = runAdmin(t, b, "user zoe\ndeny topic write a/#", "user", "import", "acl-file=-", "--dry-run")
		_, got["apply"] = runAdmin(t, b, "rules: [{user: zoe, topic: a/#, access: deny-write}]", "apply", "-f", "-", "--dry-run")
		_, got["command"] = runAdmin(t, b, "", "acl", "add", "user=zoe", "topic=a/#", "access=deny-write")
		got["doctor"] = strings.Join(b.users.ListRuleMistakes(), "\n")
		for source, warnings := range got {
			if strings.Count(warnings, `rule "a/b" of user "zoe": the rule on "a/b" has no effect`) != 1 {
				t.Errorf("%s: got the warnings %q", source, warnings)
			}
		}
		_, warnings := runAdmin(t, b, "", "acl", "add", "user=zoe", "topic=a/b", "access=deny-read")
		if !strings.Contains(warnings, "no longer allows write; to keep that, use the access write,deny-read") {
			t.Errorf("replacing a rule: got the warnings %q", warnings)
		}
	})
}

func TestDoctorReportsSuspiciousRules(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "vmq.acl")
		writeFile(t, path, "pattern deny a/%u\nuser ann\ntopic a/#\ntopic deny plant/*\n")
		b := serveBroker(t, "plugins.vmq_acl = on", "vmq_acl.acl_file = "+path)
		runAdmin(t, b, "", "acl", "add", "user=ann", "topic=ok", "access=read")
		runAdmin(t, b, "", "acl", "add", "user=zoe", "topic=${username}/#", "access=read")
		report, err := pb.NewDoctorServiceClient(adminConn(t, b)).CheckCluster(t.Context(), &pb.CheckClusterRequest{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range report.GetProblems() {
			if p.GetCheck() == "rules" {
				got = append(got, p.GetText())
			}
		}
		// The first line differs from mosquitto, but is no mistake.
		if len(got) != 2 || !strings.Contains(got[0], "line 4 of the ACL file: the * in") || !strings.Contains(got[1], `user "zoe": ${username} is literal`) {
			t.Errorf("got %q", got)
		}
	})
}
