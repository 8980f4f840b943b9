package console

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// post sends a form with a valid token, and returns the status and the page.
func (v *visitor) post(path string, form url.Values) (int, string) {
	v.t.Helper()
	form.Set("token", v.token("bans"))
	form.Set("seen_nonce", rand.Text())
	resp := v.send(http.MethodPost, Path+path, form)
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		v.t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

var sealedQuestion = regexp.MustCompile(`name="question" value="([^"]+)"`)

// confirm answers the question of a page.
func (v *visitor) confirm(path, page string) string {
	v.t.Helper()
	sealed := sealedQuestion.FindStringSubmatch(page)
	if sealed == nil {
		v.t.Fatalf("the page has no question: %s", page)
	}
	_, page = v.post(path, url.Values{questionField: {sealed[1]}})
	return page
}

// changedNothing is the result of a call for which the fake API counts nothing.
const changedNothing = "Nothing was changed."

func TestFormsCallTheAPI(t *testing.T) {
	for _, tc := range []struct {
		path, form, result string
		want               proto.Message // nil if the API must not be called
	}{
		{"users/add", "name=ann&password=p", `data-url="/console/user?name=ann"`, &pb.AddUserRequest{Name: "ann", Password: "p"}},
		{"users/set", "name=ann&client_id=ann-*", changedNothing, &pb.SetUserRequest{Name: "ann", ClientId: "ann-*"}},
		{"users/password", "name=ann&password=p", changedNothing, &pb.SetPasswordRequest{Name: "ann", Password: "p"}},
		{"users/delete", "name64=YQpi", "The plugin is turned off.", &pb.DeleteUserRequest{Name: "a\nb"}},
		{
			"permissions/add", "user=ann&topic=a/%23&access=read", changedNothing,
			&pb.AddRuleRequest{User: "ann", Topic: "a/#", Access: "read"},
		},
		{"permissions/add", "topic=a&access=read", changedNothing, &pb.AddRuleRequest{Topic: "a", Access: "read"}},
		{"permissions/add", "all=1&topic=a&access=read", changedNothing, &pb.AddRuleRequest{AllClients: true, Topic: "a", Access: "read"}},
		{"permissions/delete", "topic=a", changedNothing, &pb.DeleteRuleRequest{AllClients: true, Topic: "a"}},
		{"keys/create", "name=ci&role=viewer&life=never", "the-secret", &pb.CreateApiKeyRequest{Name: "ci", KeyRole: "viewer"}},
		{"keys/create", "life=never", "must be chosen", nil},
		{"keys/revoke", "id=ab&scope=metrics", changedNothing, &pb.DeleteApiKeyRequest{Key: "ab", Scope: "metrics"}},
		{"bridges/stop", "name=b&node=n1", changedNothing, &pb.StopBridgeRequest{Name: "b"}},
		{"bridges/start", "name=b&node=n1", changedNothing, &pb.StartBridgeRequest{Name: "b"}},
		{"settings/set", "key=k&value=5", "n2 is unreachable", &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: "k", Value: "5"}}, All: true}},
		{"settings/set", "key=k&value=5&node=n1", changedNothing, &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: "k", Value: "5"}}, Node: "n1"}},
		{"settings/reset", "key=k", changedNothing, &pb.ResetSettingsRequest{Key: "k", All: true}},
		{"settings/reset", "", "of the setting is missing", nil},
		{"messages/publish", "topic=t&payload=p&qos=2&retain=1", "was published", &pb.PublishMessageRequest{Topic: "t", Payload: []byte("p"), Qos: 2, Retain: true}},
		{"messages/publish", "topic=t&qos=x", "must be 0, 1 or 2", nil},
		{"messages/subscribe", "filter=t", "isLast", &pb.WatchMessagesRequest{Topic: "t"}},
		{"trace/client", "id=c&mountpoint=m&rate=100", "isLast", &pb.TraceClientRequest{
			ClientId: "c", Mountpoint: "m", RateMax: 100, RateInterval: durationpb.New(time.Second), TruncPayload: new(uint32(livePayload)),
		}},
		{"trace/topic", "topic=t&mountpoint=m&rate=500", "mountpoint=m", &pb.TraceTopicRequest{
			Topic: "t", Mountpoint: "m", RateMax: 500, RateInterval: durationpb.New(time.Second), TruncPayload: new(uint32(livePayload)),
		}},
		{"trace/client", "id=c&rate=0", "must be a positive number", nil},
	} {
		a := &api{id: "<b>"}
		form, err := url.ParseQuery(tc.form)
		if err != nil {
			t.Fatal(err)
		}
		_, result := enter(t, newConsole(a, keyRing(), 1), "boss").post(tc.path, form)
		if d := cmp.Diff(tc.want, a.changed, protocmp.Transform()); d != "" || !strings.Contains(result, tc.result) {
			t.Errorf("%s %s: %s\n%s", tc.path, tc.form, d, result)
		}
	}
}

func TestViewersSeeNoFormsThatChangeAnything(t *testing.T) {
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "guest")
	for _, path := range everyPage() {
		if _, text := v.page(path); strings.Count(text, `method="post"`) > 1 && path != "keys" { // one logs out; the API refuses to list keys
			t.Errorf("%s has a form", path)
		}
	}
}

func TestSelectedClients(t *testing.T) {
	a := &api{id: "c1"}
	v := enter(t, newConsole(a, keyRing(), 1), "boss")
	form := url.Values{"client": {clientQuery("m", "a\nb"), clientQuery("", "c1")}, "from": {Path + "clients?node=n1"}}
	_, page := v.post("clients/disconnect", form)
	expectOnPage(t, page, `data-url="/console/clients?node=n1"`, "2 connections were closed.")
	if len(a.ended) != 2 || a.ended[0].GetClientId() != "a\nb" || a.ended[0].GetMountpoint() != "m" || a.ended[0].GetCleanup() {
		t.Errorf("%v", a.ended)
	}
	form.Set("cleanup", "1")
	form.Set("from", "https://example.org/console/")
	_, page = v.post("clients/disconnect", form)
	expectOnPage(t, v.confirm("clients/disconnect", page), `data-url="/console/"`, "2 sessions were deleted.")
	if code, _ := v.post("clients/disconnect", url.Values{}); code != http.StatusBadRequest {
		t.Errorf("%d without a selection", code)
	}
}

func TestTotalOfClients(t *testing.T) {
	a := &api{id: "c1"}
	v := enter(t, newConsole(a, keyRing(), 1), "guest")
	for query, want := range map[string]string{"": ">3 clients", "node=n1": ">3 matching clients", "state=online": ">1,234 matching clients"} {
		if _, text := v.page("clients?" + query); !strings.Contains(text, want) {
			t.Errorf("%q lacks %q: %s", query, want, text)
		}
	}
	a.isCountSlow = true
	if _, text := v.page("clients?state=online"); !strings.Contains(text, "More than 1 matching client") || !strings.Contains(text, "count=all") {
		t.Error(text)
	}
}

func TestOneChangeOnAllNodesIsOneAction(t *testing.T) {
	entry := func(ms int, node, caller, onBehalfOf, code string) *pb.AuditEntry {
		return &pb.AuditEntry{
			Time: timestamppb.New(time.UnixMilli(int64(ms))), Node: node, Caller: caller, For: onBehalfOf, Method: "SettingService/SetSettings", Code: code,
			Arguments: `{"changes":[{"key":"a","value":"1"}], "all":true}`,
		}
	}
	actions := mergeForwarded([]*pb.AuditEntry{
		entry(100, "n1", "uid 0", "", "OK"), entry(300, "n1", "uid 0", "", "OK"),
		entry(99, "n2", "node n1", "uid 0", "OK"), entry(299, "n2", "node n1", "uid 0", "OK"), entry(99, "n3", "node n1", "uid 0", "OK"),
		entry(299, "n3", "node n1", "uid 0", "Internal"), entry(60_000, "n4", "node n1", "uid 0", "OK"), entry(99, "n5", "node n1", "uid 7", "OK"),
	})
	var got []string
	for _, a := range actions {
		got = append(got, strings.Join(a.Nodes, " "))
	}
	if want := []string{"n1 n2 n3", "n1 n2", "n3", "n4", "n5"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := actions[0].Fields(); !slices.Equal(got, []argument{{"all", "true"}, {"changes", "a=1"}}) {
		t.Errorf("%q", got)
	}
}

func TestSettingsThatDifferBetweenNodes(t *testing.T) {
	value := func(key, value string, origin pb.SettingOrigin) *pb.Setting {
		return &pb.Setting{Key: key, Value: value, Origin: origin}
	}
	const file, byDefault = pb.SettingOrigin_SETTING_ORIGIN_FILE, pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
	settings, failures := groupSettings([]*pb.NodeSettings{
		{Node: "n1", Settings: []*pb.Setting{value("a", "1", byDefault), value("b", "1", file), value("c", "1", file), value("d", "1", file)}},
		{Node: "n2", Settings: []*pb.Setting{value("a", "1", byDefault), value("b", "1", byDefault), value("c", "2", file)}},
		{Node: "n3", Error: "down"},
	})
	var differs, isDefault []bool
	for _, s := range settings {
		differs, isDefault = append(differs, s.Differs), append(isDefault, s.isDefault())
	}
	if !slices.Equal(differs, []bool{false, false, true, true}) || !slices.Equal(isDefault, []bool{true, false, false, false}) || len(failures) != 1 {
		t.Errorf("differ: %v, default: %v, failures: %v", differs, isDefault, failures)
	}
}

func TestListsOfAClientHaveFurtherPages(t *testing.T) {
	a := &api{id: "c1"}
	_, page := enter(t, newConsole(a, keyRing(), 1), "guest").page("client?id=c1&mountpoint=m&subscriptions=7")
	for _, link := range []string{"m&amp;subscriptions=c1#subscriptions", "m#subscriptions", "m&amp;messages=x#messages"} {
		if !strings.Contains(page, `href="/console/client?id=c1&amp;mountpoint=`+link+`"`) || a.sessions[1].GetPageToken() != "7" {
			t.Errorf("no link to %s after %v:\n%s", link, a.sessions[1], page)
		}
	}
}

func TestAgeOfQueuedMessages(t *testing.T) {
	const want = ">3 min</time>"
	if _, page := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "guest").page("client?id=c1"); !strings.Contains(page, want) {
		t.Errorf("the page lacks %s:\n%s", want, page)
	}
}

func TestAuditTellsADryRunAndRoundsTimes(t *testing.T) {
	call := &auditedCall{AuditEntry: &pb.AuditEntry{Arguments: `{"dryRun":true,"until":"2027-01-09T11:58:46.123456789Z"}`}}
	if got := call.Fields(); !call.IsDryRun() || got[1].Value != "2027-01-09 11:58:46 UTC" {
		t.Errorf("got %q", got)
	}
}

func TestOfflineClientHasMessagesInFlight(t *testing.T) {
	p := clientPage{Session: &pb.SessionRow{QueueSize: new(int64(5)), OfflineMessages: new(int64(5)), InflightMessages: new(int64(3))}}
	if p.Waiting() != 2 || p.InFlight() != 3 {
		t.Errorf("%d wait, and %d are in flight", p.Waiting(), p.InFlight())
	}
}

func TestSpaceAtTheEndOfATopicIsShownAndTraced(t *testing.T) {
	a := &api{id: "plant/7 "}
	v := enter(t, newConsole(a, keyRing(), 1), "boss")
	_, page := v.page("unmatched")
	expectOnPage(t, page, "plant/7⟨U&#43;0020⟩", "trace-topic?topic=plant%2f7%20")
	_, page = v.page("trace-topic?topic=plant/7%20")
	linked := regexp.MustCompile(`name="former_topic64" value="([^"]+)"`).FindStringSubmatch(page)[1:]
	for typed, want := range map[string]string{"plant/7 ": "plant/7 ", " other ": "other"} {
		v.post("trace/topic", url.Values{"topic": {typed}, "former_topic64": linked, "rate": {"1"}})
		if traced, _ := a.changed.(*pb.TraceTopicRequest); traced.GetTopic() != want {
			t.Errorf("%q traces %v", typed, traced)
		}
	}
}

func TestClientWithoutASessionCanBeBanned(t *testing.T) {
	_, page := enter(t, newConsole(&api{}, keyRing(), 1), "boss").page("client?id=gone")
	expectOnPage(t, page, "There is no session", "Ban the client")
}

func TestValueForAllNodesIsDoubtedWhileOneIsMissing(t *testing.T) {
	p := settingPage{setting: setting{Values: []*settingValue{{Setting: &pb.Setting{Origin: pb.SettingOrigin_SETTING_ORIGIN_SET_ALL}}}}}
	isDoubtedWithAll := p.IsUnconfirmed()
	if p.Failures = []*pb.NodeFailure{{Node: "n2"}}; isDoubtedWithAll || !p.IsUnconfirmed() {
		t.Errorf("doubted with all nodes: %v, and without one: %v", isDoubtedWithAll, p.IsUnconfirmed())
	}
}
