package upgradecheck

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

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
	if _, text, _ := strings.Cut(sections[1], "\n\n"); !strings.HasPrefix(text, "### Changed defaults\n") || !strings.HasPrefix(sections[2], FromRelease+" ") {
		t.Errorf("the changelog must begin with the changed defaults, and continue with %s", FromRelease)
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
		c.nodes = append(c.nodes, node{name: name})
	}
	c.set(fromFile, "max_retained_message_size=0", "plugins.vmq_users=on")
	return c
}

const (
	byDefault = pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
	fromFile  = pb.SettingOrigin_SETTING_ORIGIN_FILE
)

// set gives all nodes settings, each as key=value.
func (c *Cluster) set(origin pb.SettingOrigin, settings ...string) {
	for i := range c.nodes {
		for _, s := range settings {
			key, value, _ := strings.Cut(s, "=")
			c.nodes[i].settings = slices.Insert(c.nodes[i].settings, 0, &pb.Setting{Key: key, Value: value, Origin: origin, Place: "f:1"})
		}
	}
}

func (c *Cluster) addGroup(name, unconfirmed, deadOverflow string, qos0Workers int64) {
	c.groups = append(c.groups, &pb.Group{
		Name: name, Topic: "t", Declared: true, Qos0MemberCount: qos0Workers, Qos0Members: []*pb.GroupMember{{ClientId: "w"}},
		Settings: &pb.GroupSettings{Unconfirmed: &unconfirmed, Overflow: new("refuse"), DeadOverflow: &deadOverflow},
	})
}

func (c *Cluster) addSink(name, policy string, settings *pb.SinkSettings) {
	c.sinks = append(c.sinks, &pb.Sink{Name: name, Topic: "t", Settings: settings, Group: &pb.Group{Settings: &pb.GroupSettings{Policy: &policy}}})
}

func (c *Cluster) openToAll(plugin string) {
	c.nodes[1].anonymousAccess = &pb.CheckAccessResponse{Allowed: true, Plugin: plugin}
	c.users = []*pb.MqttUser{{Name: "ann", Rules: 1}, {Name: "bob"}}
}

func TestCheck(t *testing.T) {
	servesAlone := func(c *Cluster) {
		c.set(fromFile, "allow_publish_during_netsplit=on")
		c.set(byDefault, "message_store.reassign_after=10m")
	}
	formerDefaults := []string{
		"max_online_messages=1000", "message_store.reserved_space=0", "max_online_bytes=64MB", "retry_interval=20", "reserve_sessions=off",
		"disconnect_on_unauthorized_publish_v3=off",
	}
	const allowBob = "; mqadmin acl add user=bob topic='#' access=readwrite"
	found := map[string]bool{}
	for name, test := range map[string]struct {
		prepare func(*Cluster)
		want    []string
	}{
		"nothing": {func(*Cluster) {}, nil},
		"a pair":  {servesAlone, []string{"changed silent_node: n1, n2; mqadmin set message_store.reassign_after=10m --all"}},
		"a witness": {func(c *Cluster) {
			servesAlone(c)
			c.view.Members = append(c.view.Members, &pb.Member{Witness: true})
		}, nil},
		"a node that needs a majority": {func(c *Cluster) { c.set(byDefault, "message_store.reassign_after=10m") }, nil},
		"former defaults": {func(c *Cluster) { c.set(byDefault, formerDefaults...) }, []string{
			"changed queue_limits: n1, n2; mqadmin set max_online_messages=1000 --all",
			"changed reserved_space: n1, n2; mqadmin set message_store.reserved_space=0 --all",
			"changed clean_sessions: n1, n2; mqadmin set max_online_bytes=64MB --all",
			"changed retry_interval: n1, n2; mqadmin set retry_interval=20 --all",
			"possible reserved_sessions: n1, n2; mqadmin set reserve_sessions=off --all",
			"possible mqtt3_refusals: n1, n2; mqadmin set disconnect_on_unauthorized_publish_v3=off --all",
		}},
		"the same values in a file": {func(c *Cluster) { c.set(fromFile, formerDefaults...) }, nil},
		"no file": {func(c *Cluster) {
			c.set(byDefault, "max_online_messages=auto", "message_store.reserved_space=0", "retry_interval=0")
		}, nil},
		"features of a data node": {func(c *Cluster) {
			c.set(fromFile, "distributed_cookie=x", "max_retained_message_size=2MB", "plugins.vmq_jwt=on", "plugins.vmq_acl=on")
			c.nodes[1].isWitness = true
		}, []string{"possible empty_node: n1", "possible retained_size: n1", "possible jwt_audience: n1", "possible changed_files: n1"}},
		"an audience": {func(c *Cluster) { c.set(fromFile, "plugins.vmq_jwt=on", "vmq_jwt.audience=mqtt") }, nil},
		"groups": {func(c *Cluster) {
			c.addGroup("stops", "dead", "stop", 1)
			c.addGroup("drops", "dead", "drop_old", 1)
			c.addGroup("completes", "complete", "stop", 1)
			c.addGroup("confirms", "dead", "stop", 0)
			c.groups[3].Settings.UnconfirmedOverflow = new("drop_old")
			c.groups = append(c.groups, &pb.Group{Name: "loose", Topic: "t", Qos0MemberCount: 1}, &pb.Group{SinkType: "http"},
				&pb.Group{Settings: &pb.GroupSettings{History: durationpb.New(1)}})
		}, []string{
			"required qos0_workers: stops (t; worker w); mqadmin group set name=stops topic=t unconfirmed=complete",
			"changed undeclared_groups: loose (t)", "possible new_groups: confirms (t)",
		}},
		"users without a file": {func(c *Cluster) { c.openToAll("local_only") }, []string{"required stored_user_rules: bob (no rules), ann" + allowBob}},
		"users with common rules": {func(c *Cluster) {
			c.openToAll("local_only")
			c.hasCommonRules = true
		}, []string{"possible stored_user_rules: ann, bob"}},
		"users with the shipped file": {func(c *Cluster) {
			c.openToAll("vmq_acl")
			c.nodes[1].settings[0].Place = shippedFile + ":7"
		}, []string{"possible stored_user_rules: bob (no rules), ann" + allowBob}},
		"users with an own file": {func(c *Cluster) { c.openToAll("vmq_acl") }, nil},
		"many users": {func(c *Cluster) {
			c.set(fromFile, "allow_anonymous=on")
			c.users = slices.Repeat([]*pb.MqttUser{{Name: "u"}}, 7)
		}, []string{"possible stored_user_passwords: u, u, u, u, u and 2 more"}},
		"bridges": {func(c *Cluster) {
			c.set(fromFile, "plugins.vmq_bridge=on", "vmq_bridge.tcp.a=h:1", "vmq_bridge.ssl.b=h:1", "vmq_bridge.ssl.b.mqtt_version=3",
				"vmq_bridge.tcp.a.topic.1=1 out retain 1 2", "vmq_bridge.tcp.a.topic.2=x both 1", "vmq_bridge.tcp.a.topic.3=x 0 a b")
		}, []string{
			"changed bridge_qos: vmq_bridge.tcp.a.topic.1", "changed bridge_version: vmq_bridge.tcp.a",
			"possible bridge_refusals: vmq_bridge.ssl.b, vmq_bridge.tcp.a",
		}},
		"a bridge that is off": {func(c *Cluster) { c.set(fromFile, "vmq_bridge.tcp.a=h:1", "vmq_bridge.tcp.a.topic.1=x") }, nil},
		"sinks": {func(c *Cluster) {
			c.addSink("batches", "by_topic", &pb.SinkSettings{Type: new("kafka")})
			c.addSink("single", "by_topic", &pb.SinkSettings{Type: new("kafka"), Batch: new(int64(1))})
			c.addSink("table", "prefer_local", &pb.SinkSettings{Type: new("postgres")})
			c.addSink("statement", "by_topic", &pb.SinkSettings{Type: new("postgres"), Sql: new("CALL f()")})
		}, []string{
			"changed kafka_timestamps: batches, single", "changed kafka_repeats: batches; mqadmin sink set name=batches topic=t batch=1",
			"possible new_sinks: table", "possible sink_ids: statement",
		}},
		"values": {func(c *Cluster) {
			c.nodes = c.nodes[:1]
			c.set(fromFile, "max_session_expiry=60", "default_message_expiry=60s", "origin_properties=a/#", "online_only_topics=on")
			c.set(pb.SettingOrigin_SETTING_ORIGIN_SET_ALL, "default_retained_expiry=60")
		}, []string{"required refused_values: max_session_expiry = 60 on n1 (f:1), online_only_topics = on on n1 (f:1)"}},
		"an older node": {func(c *Cluster) { c.view.Members[1].Version = "0.7.0" }, []string{"required other_release: n2 (0.7.0)"}},
		"not finalized": {func(c *Cluster) { c.view.FinalizePending = true }, []string{"required not_finalized: n1, n2; mqadmin cluster finalize"}},
		"asking an upgraded node": {func(c *Cluster) {
			c.view.FinalizePending, c.view.Members[0].Version = true, ToRelease+"-dev.g1"
		}, nil},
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

func TestAdviceWarnsBeforeItReplacesAValue(t *testing.T) {
	c := newPair()
	c.set(byDefault, "retry_interval=20")
	c.nodes[1].settings[0].Origin = fromFile
	if found := c.Check(); len(found) != 1 || found[0].SummarizeAffected() != "n1" || !strings.Contains(found[0].Advice.GetHelp(), "also replaces") {
		t.Errorf("got %v", found)
	}
}
