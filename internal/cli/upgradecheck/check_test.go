package upgradecheck

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/version"
)

func TestTableMatchesTheChangelog(t *testing.T) {
	if ToRelease != version.Release() {
		t.Fatalf("the table is that of %s; rewrite it for %s", ToRelease, version.Release())
	}
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(string(changelog), "\n## ")
	if !strings.HasPrefix(sections[1], ToRelease+" ") || !strings.HasPrefix(sections[2], FromRelease+" ") {
		t.Errorf("the changelog must begin with %s, and continue with %s", ToRelease, FromRelease)
	}
	var listed, checked []string
	row := regexp.MustCompile("^\\| `(\\w+)`: [^|]+ \\| [^|]+ \\| [^|]+ \\|\n$")
	for line := range strings.Lines(sections[1]) {
		if m := row.FindStringSubmatch(line); m != nil {
			listed = append(listed, m[1])
		} else if strings.HasPrefix(line, "| ") && !strings.HasPrefix(line, "| Change |") {
			t.Errorf("a row needs a name, who is affected, and what to do: %s", line)
		}
	}
	for _, ch := range listChanges() {
		checked = append(checked, ch.name)
		if _, err := manual.Open(manual.ParseReference(ch.manual)); ch.manual != "" && err != nil {
			t.Errorf("%s: %v", ch.name, err)
		}
	}
	if !slices.Equal(listed, checked) {
		t.Errorf("the changelog has\n%q\nbut the command checks\n%q", listed, checked)
	}
}

// newPair returns a cluster that no change affects.
func newPair() *Cluster {
	c := &Cluster{view: &pb.ShowClusterResponse{Node: "n1"}}
	for _, name := range []string{"n1", "n2"} {
		c.view.Members = append(c.view.Members, &pb.Member{Node: name, Running: true, Version: FromRelease})
		c.nodes = append(c.nodes, node{name: name, settings: map[string]*pb.Setting{}})
	}
	c.set(fromFile, "max_online_bytes=64MB")
	c.set(byDefault, "max_inflight_messages=20", "shared_subscription_overflow=drop", "reserve_sessions=on", "message_store.reassign_after=10m")
	return c
}

const (
	byDefault = pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
	fromFile  = pb.SettingOrigin_SETTING_ORIGIN_FILE
)

// set gives all nodes settings, each as key=value.
func (c *Cluster) set(origin pb.SettingOrigin, settings ...string) {
	for _, n := range c.nodes {
		for _, s := range settings {
			key, value, _ := strings.Cut(s, "=")
			n.settings[key] = &pb.Setting{Key: key, Value: value, Origin: origin}
		}
	}
}

func withSettings(settings ...string) func(*Cluster) {
	return func(c *Cluster) { c.set(fromFile, settings...) }
}

// withGroups adds a group of each kind, and some settings.
func withGroups(settings ...string) func(*Cluster) {
	return func(c *Cluster) {
		c.set(fromFile, settings...)
		c.groups = []*pb.Group{
			{Name: "shared", Topic: "t"},
			{Name: "narrow", Topic: "t", Declared: true, Settings: &pb.GroupSettings{Window: new(int64(20))}},
			{Name: "wide", Topic: "t", Declared: true, Settings: &pb.GroupSettings{Window: new(int64(21))}},
			{Name: "sink", Topic: "t", Declared: true, SinkType: "http", Settings: &pb.GroupSettings{Window: new(int64(21))}},
			{Name: "history", Topic: "t", Declared: true, Settings: &pb.GroupSettings{History: durationpb.New(time.Hour)}},
		}
	}
}

func TestCheck(t *testing.T) {
	const servesAlone, keys = "allow_publish_during_netsplit=on", "possible job_keys: narrow (t), wide (t), sink (t)"
	found := map[string]bool{}
	for name, test := range map[string]struct {
		prepare func(*Cluster)
		want    []string
	}{
		"nothing":       {func(*Cluster) {}, nil},
		"an older node": {func(c *Cluster) { c.view.Members[1].Version = "0.8.0" }, []string{"required other_release: n2 (0.8.0)"}},
		"not finalized": {func(c *Cluster) { c.view.FinalizePending = true }, []string{"required not_finalized: n1, n2; mqadmin cluster finalize"}},
		"asking an upgraded node": {func(c *Cluster) {
			c.view.FinalizePending, c.view.Members[0].Version = true, ToRelease+"-dev.g1"
		}, nil},
		"a pair that serves alone": {withSettings(servesAlone), []string{"changed silent_node: n1, n2", "possible indirect_link: n1, n2"}},
		"a time for the release":   {withSettings(servesAlone, "message_store.reassign_after=10m"), []string{"possible indirect_link: n1, n2"}},
		"a witness": {func(c *Cluster) {
			c.set(fromFile, servesAlone)
			c.view.Members = append(c.view.Members, &pb.Member{Node: "w", Running: true, Version: FromRelease, Witness: true})
		}, nil},
		"no limit for clean sessions": {func(c *Cluster) { c.set(byDefault, "max_online_bytes=64MB") }, []string{"possible clean_sessions: n1, n2"}},
		"a limit that refuses":        {withSettings("queue_overflow=refuse"), []string{"possible clean_sessions: n1, n2"}},
		"groups":                      {withGroups(), []string{"possible undeclared_groups: shared (t)", "possible fixed_window: wide (t)", keys}},
		"groups with other limits":    {withGroups("max_inflight_messages=10", "shared_subscription_overflow=refuse"), []string{keys}},
		"anonymous clients":           {withSettings("allow_anonymous=on"), []string{"possible anonymous_sessions: n1, n2"}},
		"no reservations":             {withSettings("allow_anonymous=on", "reserve_sessions=off"), nil},
		"a JSON log":                  {withSettings("log.console.file.format=json"), []string{"changed json_log: n1, n2"}},
		"single sign-on":              {withSettings("oidc.issuer=https://login.example.org"), []string{"changed sign_on: n1, n2"}},
	} {
		c := newPair()
		test.prepare(c)
		var got []string
		for _, f := range c.Check() {
			found[f.Name] = true
			line := fmt.Sprintf("%s %s: %s", f.Level, f.Name, f.SummarizeAffected())
			got = append(got, strings.Join(append([]string{line}, remedy.ListCommands(f.Advice)...), "; "))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s:\ngot  %q\nwant %q", name, got, test.want)
		}
	}
	for _, ch := range listChanges() {
		if !found[ch.name] {
			t.Errorf("no case finds %s", ch.name)
		}
	}
}
