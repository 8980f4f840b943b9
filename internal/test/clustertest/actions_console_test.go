package clustertest_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/console"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// actionCase says how to try an action of the console. In its texts, NAME stands for a name that no other case has, and TARGET for the
// address of an HTTP server.
type actionCase struct {
	// setup has lines of mqadmin, and these steps: "connect ID FILTER" and "leave ID FILTER" for a durable client that stays or leaves,
	// "bury NAME" for a group with a dead letter, "fail NAME" for one with a retrying job, and "user NAME".
	setup       []string
	page, typed string
	result      string
	// wrong is a field with a value that must be refused.
	wrong string
	// isLocal: the action concerns only the node that performs it.
	isLocal bool
}

const publishJob = "pub topic=NAME message=m --qos=2"

func listActionCases() map[string]actionCase {
	const group, job, groupPage = "group add name=NAME topic=NAME", publishJob, "group?name=NAME"
	const deadPage = groupPage + "&state=dead_letter"
	const sink, sinkPage, user = "sink add name=NAME topic=NAME type=http url=TARGET", "sink?name=NAME", "user NAME"
	steps := func(lines ...string) []string { return lines }
	return map[string]actionCase{
		"client/disconnect": {steps("leave NAME NAME", job), "client?id=NAME", "", "1 message was deleted; 1 session was deleted.", "id=", true},
		"client/purge":      {steps("leave NAME NAME", job), "client?id=NAME", "", "1 message was deleted.", "id=nobody", true},
		"clients/disconnect": {
			steps("connect NAME NAME"), "clients?q=NAME", "client=id%3DNAME", "1 connection was closed.", "client=" + strings.Repeat("&client=", 50), true,
		},
		"bans/add":         {nil, "bans", "what=NAME", "1 ban was added.", "reason=" + strings.Repeat("x", 2000), false},
		"bans/delete":      {steps("ban add client-id=NAME"), "bans", "client=NAME", "1 ban was deleted.", "user=ann", false},
		"messages/publish": {nil, "messages", "topic=NAME&payload=m", "1 message was published.", "topic=a/%23", true},
		"retained/delete":  {steps(job + " --retain"), "retained?topic=NAME", "", "1 retained message was deleted.", "topic=a/%23/b", false},
		"trace/stop":       {nil, "trace-topic", "", "Nothing was changed.", "seen_counts=many", true},

		"group/add":     {nil, "declaration", "name=NAME&topic=NAME&max_bytes=500 MiB", "1 group was added.", "ack_timeout=soon", false},
		"group/set":     {steps(group), "declaration?name=NAME", "max_messages=50,000", "1 group was changed.", "window=-1", false},
		"group/pause":   {steps(group), groupPage, "", "1 group was changed.", "name=nothing", false},
		"group/delete":  {steps(group, job), groupPage, "", "1 group was deleted; 1 job was deleted.", "name=nothing", false},
		"group/purge":   {steps(group, job), groupPage, "", "1 job was deleted.", "name=nothing", false},
		"group/move":    {steps(group, job, "group add name=NAME-2 topic=NAME"), groupPage, "to=NAME-2", "1 job was moved.", "to=nothing", false},
		"group/release": {steps(group, "connect NAME $share/NAME/NAME", job), groupPage, "", "1 dead letter was added.", "name=nothing", true},
		"group/replay":  {steps("bury NAME"), deadPage, "", "1 dead letter was replayed.", "reason=boredom", false},
		"group/discard": {steps("bury NAME"), deadPage, "", "1 dead letter was deleted.", "reason=boredom", false},
		"jobs/cancel":   {steps(group, job), groupPage + "&state=waiting", "", "1 job was cancelled.", "state=asleep", false},
		"jobs/retry":    {steps("fail NAME"), groupPage + "&state=retrying", "", "1 job was retried.", "state=asleep", false},
		"group/copy": {
			steps(group+" history=1d", job, "group add name=NAME-2 topic=NAME"), groupPage, "to=NAME-2", "1 message was copied.", "since=1799148998", false,
		},
		"sink/add":    {nil, "sink?type=http", "name=NAME&topic=NAME&url=TARGET", "1 sink was added.", "parallel=0", false},
		"sink/set":    {steps(sink), sinkPage, "parallel=2", "1 sink was changed.", "url=TARGET/?token=xxxxx", false},
		"sink/test":   {steps(sink), sinkPage, "", "passed", "name=nothing", false},
		"sink/delete": {steps(sink), sinkPage, "", "1 sink was deleted.", "name=nothing", false},

		"nodes/drain":    {nil, "nodes", "node=n1@127.0.0.1", "1 node was drained.", "node=", false},
		"nodes/uncordon": {steps("node cordon"), "nodes", "node=n1@127.0.0.1", "1 node was uncordoned.", "node=", true},
		"bridges/start":  {steps("bridge stop name=hq --all-nodes"), "bridges", "", "1 bridge was started.", "name=nothing", false},
		"bridges/stop":   {nil, "bridges", "", "1 bridge was stopped.", "name=nothing", false},
		"settings/set":   {nil, "setting?key=max_inflight_messages", "value=77", "1 setting was changed.", "value=many", false},
		"settings/reset": {steps("set retry_interval=77 --persist"), "setting?key=retry_interval", "", "1 setting was changed.", "key=", false},

		"users/add":          {nil, "users", "name=NAME&password=a-password", "1 user was added.", "name=", false},
		"users/set":          {steps(user), "user?name=NAME", "client_id=dev-*", "1 user was updated.", "client_id=", false},
		"users/password":     {steps(user), "user?name=NAME", "password=another-password", "1 user was updated.", "password=", false},
		"users/delete":       {steps(user), "user?name=NAME", "", "1 user was deleted.", "name=", false},
		"permissions/add":    {nil, "permissions", "user=NAME&topic=a/%23", "1 rule was added.", "topic=a/%23/b", false},
		"permissions/delete": {steps("acl add user=NAME topic=a access=read"), "user?name=NAME", "", "1 rule was deleted.", "topic=", false},
		"keys/create":        {nil, "keys", "name=NAME", "Copy the key now", "role=", false},
		"keys/revoke":        {steps("api-key create name=NAME"), "keys", "", "1 key was deleted.", "id=", false},
	}
}

// actionLab is a pair whose first node serves the console.
type actionLab struct {
	nodes  []*clustertest.Node
	target string
}

func startActionLab(t *testing.T) actionLab {
	t.Helper()
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(target.Close)
	bridge := []string{"plugins.vmq_bridge = on", "vmq_bridge.tcp.hq = " + target.Listener.Addr().String(), "vmq_bridge.tcp.hq.topic.1 = hq/# out 1"}
	nodes := startCluster(t, 2, slices.Concat(clustertest.PairSettings(), openConsole(), bridge)...)
	await(t, func() error { return clustertest.CheckCopies(t.Context(), clustertest.CopyCurrent, nodes...) })
	return actionLab{nodes, target.URL}
}

// prepare runs the setup of a case, and returns the case with its names.
func (l actionLab) prepare(t *testing.T, action string, c actionCase) actionCase {
	t.Helper()
	fill := strings.NewReplacer("NAME", strings.ReplaceAll(action, "/", "-"), "TARGET", l.target).Replace
	for _, line := range c.setup {
		l.runStep(t, fill(line))
	}
	c.page, c.typed, c.wrong = fill(c.page), fill(c.typed), fill(c.wrong)
	return c
}

func (l actionLab) runStep(t *testing.T, line string) {
	t.Helper()
	switch words := strings.Fields(line); words[0] {
	case "connect":
		dialPlain(t, l.nodes[0], words[1], true, words[2])
	case "leave":
		dialPlain(t, l.nodes[0], words[1], true, words[2]).Close()
		awaitSession(t, l.nodes[0], words[1], offline(l.nodes[0], 0))
	case "user":
		loadPage(t, l.nodes[0], "users").submit("users/add", "password=a-password&name="+words[1])
	case "bury":
		l.runStep(t, fmt.Sprintf("group add name=%s topic=%[1]s", words[1]))
		l.bury(t, words[1], "m")
	case "fail":
		l.runStep(t, fmt.Sprintf("group add name=%s topic=%[1]s on-reject=retry retry-delay=1h", words[1]))
		l.reject(t, words[1], "m", "retrying", (*pb.Group).GetRetrying)
	default:
		runAdminLine(t, l.nodes[0], line)
	}
}

// bury makes a dead letter in a declared group whose topic is its name.
func (l actionLab) bury(t *testing.T, group, payload string) {
	t.Helper()
	l.reject(t, group, payload, "dead_letters", (*pb.Group).GetDeadLetters)
}

// reject lets a worker refuse a new job, and waits until one count of the group has grown.
func (l actionLab) reject(t *testing.T, group, payload, field string, count func(*pb.Group) int64) {
	t.Helper()
	worker := dialPlain(t, l.nodes[0], group, false, "$share/"+group+"/"+group)
	before, _ := l.nodes[0].Group(t.Context(), group)
	runAdminLine(t, l.nodes[0], "pub --qos=2 topic="+group, "message="+payload)
	job, err := mqtttest.Expect[*packet.Publish](worker)
	if err == nil {
		err = worker.Send(&packet.Ack{Kind: packet.TypePubrec, PacketID: job.PacketID, Reason: packet.UnspecifiedError}, &packet.Disconnect{})
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitJob(t, l.nodes[0], "group show name="+group+" --jq .groups[]."+field, fmt.Sprint(count(before)+1))
}

// listActions returns all actions of the console. Those that change the node come last.
func listActions(t *testing.T) []string {
	t.Helper()
	// A release needs a silent node, and has TestSystemConsoleReleasesHeldJobs.
	all := slices.DeleteFunc(console.ListActions(), func(action string) bool { return action == "nodes/release" })
	known := slices.Sorted(maps.Keys(listActionCases()))
	if !slices.Equal(all, known) {
		t.Fatalf("the console has the actions %v, but listActionCases has %v", all, known)
	}
	last := []string{"bridges/start", "bridges/stop", "nodes/uncordon", "nodes/drain"}
	return append(slices.DeleteFunc(all, func(action string) bool { return slices.Contains(last, action) }), last...)
}

func TestConsoleActionsRefuseMistakesAndHappenOnce(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	for _, action := range listActions(t) {
		t.Run(action, func(t *testing.T) {
			c := l.prepare(t, action, listActionCases()[action])
			page := loadPage(t, l.nodes[0], c.page)
			fields := page.fill(action, c.typed)
			checkMistake(t, page, action, fields, c)

			fields = page.prepareClick(action, fields)
			first := page.send(action, fields)
			first.expectOutcome(c.result)
			if found := wordOfTheAPI.FindString(first.awaitOutcome()); found != "" {
				t.Errorf("the result has %q: %s", found, first.awaitOutcome())
			}
			calls := l.countCalls(t)
			again := page.send(action, fields)
			if now := l.countCalls(t); first.status != http.StatusOK || now != calls {
				t.Errorf("status %d; the audit log had %s entries, and has %s after the repetition", first.status, calls, now)
			}
			again.expect("result", first.text("result"))
		})
	}
}

// wordOfTheAPI matches a flag, an argument of a command, or the name of a count.
var wordOfTheAPI = regexp.MustCompile(` --[a-z]+| [a-z_-]+=|mqadmin [a-z]+|[a-z]+s_[a-z]+ed`)

func (l actionLab) countCalls(t *testing.T) string {
	t.Helper()
	return runAdminLine(t, l.nodes[0], "audit show --limit=10000 --jq .entries|length")
}

func TestConsoleActionsSpareWorkThatArrivesAfterTheQuestion(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	// These cannot leave a part of their queue, so they ask again.
	asksAgain := map[string]string{"client/disconnect": "2 messages", "group/delete": "2 jobs"}
	for _, action := range listActions(t) {
		c := listActionCases()[action]
		work := slices.IndexFunc(c.setup, func(step string) bool { return slices.Contains([]string{publishJob, "bury NAME", "fail NAME"}, step) })
		if work < 0 {
			continue
		}
		t.Run(action, func(t *testing.T) {
			c := l.prepare(t, action, c)
			page := loadPage(t, l.nodes[0], c.page)
			fields := page.fill(action, c.typed)
			if slices.Contains([]string{"group/copy", "group/replay", "group/discard", "jobs/cancel", "jobs/retry"}, action) { // the others have it on the page
				fields = page.send(action, fields).readAnswer()
			}
			l.prepare(t, action, actionCase{setup: c.setup[work : work+1]})
			answer := page.send(action, fields)
			if announced := asksAgain[action]; announced != "" {
				answer.expect("question", "nothing has been done", announced+" would be deleted").confirm(action).expectOutcome(announced + " were deleted")
			} else {
				answer.expectOutcome(c.result)
			}
		})
	}
}

// checkMistake expects a refusal. If the wrong field is one that a user types, the form must return, with the refusal beside that field.
func checkMistake(t *testing.T, page consolePage, action string, right url.Values, c actionCase) {
	t.Helper()
	name, _, _ := strings.Cut(c.wrong, "=")
	changes, _ := url.ParseQuery(c.wrong)
	sent := maps.Clone(right)
	maps.Copy(sent, changes)
	refused := page.send(action, sent)
	if strings.Contains(refused.text("result"), "continues if you leave") { // on a busy machine, the refusal comes after the response
		if outcome := refused.awaitOutcome(); strings.Contains(outcome, c.result) {
			t.Fatalf("%.50s was not refused: %s", c.wrong, outcome)
		}
		return
	}
	if refused.status < http.StatusBadRequest || refused.text("refusal") == "" {
		t.Fatalf("%.50s was not refused: %d %s", c.wrong, refused.status, refused.text("main"))
	}
	isHidden := func(n *html.Node) bool {
		return findAttribute(n, "type") == "hidden" || findAttribute(n, "type") == "checkbox"
	}
	if inputs := findNodes(page.root, "name", name); inputs == nil || slices.ContainsFunc(inputs, isHidden) {
		return
	}
	marked := findNodes(refused.root, "aria-invalid", "true")
	if len(marked) != 1 || findAttribute(marked[0], "name") != name || findAttribute(marked[0].NextSibling, "id") != "refusal" {
		t.Errorf("the refusal is not beside the field %s: %s", name, refused.text("refusal"))
	}
	for field, values := range refused.fill(action, "") {
		isSecret := field == "password" || field == "url"
		isKept := slices.Equal(values, sent[field]) || field == "role" || strings.HasPrefix(field, "seen_") // the list has no such role
		if isSecret && values[0] != "" || !isSecret && !isKept {
			t.Errorf("the field %s has %.50q after %.50q was sent", field, values, sent[field])
		}
	}
}

func TestConsoleActionsNameTheNodeThatIsDown(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l, cases := startActionLab(t), listActionCases()
	for _, action := range listActions(t) {
		if action != "nodes/uncordon" { // a cordon would disconnect the clients of the other cases
			cases[action] = l.prepare(t, action, cases[action])
		}
	}
	stop(t, l.nodes[1])
	for _, action := range listActions(t) {
		t.Run(action, func(t *testing.T) {
			c := cases[action]
			if action == "nodes/uncordon" {
				runAdminLine(t, l.nodes[0], "node cordon")
			}
			page := loadPage(t, l.nodes[0], c.page)
			fields := page.prepareClick(action, page.fill(action, c.typed))
			page = page.send(action, fields)
			answer := page.awaitOutcome()
			if answer == "" || !c.isLocal && !strings.Contains(answer, l.nodes[1].Name) && page.status == http.StatusOK {
				t.Errorf("the answer does not name the node: %s", answer)
			}
		})
	}
}
