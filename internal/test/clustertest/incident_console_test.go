package clustertest_test

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

func TestConsoleDoesNoMoreThanItAnnounced(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	n := l.nodes[0]
	for _, line := range []string{"group add name=g topic=g", "group add name=other topic=g", "leave sleeper g", "bury d"} {
		l.runStep(t, line)
	}
	group, client := loadPage(t, n, "group?name=g"), loadPage(t, n, "client?id=sleeper")
	for range 3 {
		runAdminLine(t, l.nodes[1], "pub topic=g message=m --qos=2")
	}
	awaitSession(t, n, "sleeper", offline(n, 3))
	group.submit("group/move", "to=other").expectOutcome("Nothing was changed.")
	group.submit("group/purge", "").expectOutcome("Nothing was changed.")
	client.submit("client/purge", "").expectOutcome("Nothing was changed.")
	client = loadPage(t, n, "client?id=sleeper") // fewer messages arrive than have left
	runAdminLine(t, n, "queue purge client-id=sleeper --yes")
	runAdminLine(t, n, "pub topic=g message=m --qos=2")
	awaitSession(t, n, "sleeper", offline(n, 1))
	client.submit("client/purge", "").expectOutcome("Nothing was changed.")
	asked := client.submit("client/disconnect", "cleanup=1").expect("question", "1 message would be deleted")
	runAdminLine(t, n, "pub topic=g message=m --qos=2")
	answer := asked.confirm("client/disconnect").expect("question", "2 messages would be deleted").readAnswer()
	runAdminLine(t, n, "pub topic=g message=m --qos=2")
	answer.Set("include_later", "1")
	client.send("client/disconnect", answer).expectOutcome("3 messages were deleted")

	l.runStep(t, "group add name=w topic=w")
	worker := dialPlain(t, n, "worker", true, "$share/w/w")
	runAdminLine(t, n, "pub topic=w message=seen --qos=1")
	job, err := mqtttest.Expect[*packet.Publish](worker)
	if err != nil {
		t.Fatal(err)
	}
	group = loadPage(t, n, "group?name=w") // the worker exchanges its job for another one
	if err := worker.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID}); err != nil {
		t.Fatal(err)
	}
	awaitJob(t, n, "group show name=w --jq .groups[].in_flight", "0")
	runAdminLine(t, n, "pub topic=w message=later --qos=1")
	awaitJob(t, n, "group show name=w --jq .groups[].in_flight", "1")
	group.submit("group/release", "").expect("question", "More has arrived").confirm("group/release").expectOutcome("1 job was returned")

	group = loadPage(t, n, "group?name=g") // as many jobs arrive as have left
	runAdminLine(t, n, "group purge name=g --yes")
	runAdminLine(t, n, "pub topic=g message=m --qos=2")
	group.submit("group/delete", "").expect("question", "1 job would be deleted")

	letters := loadPage(t, n, "group?name=d&state=dead_letter&reason=rejected")
	l.bury(t, "d", "later")
	letters.submit("group/discard", "").expect("question", "1 dead letter would be deleted.").confirm("group/discard").expectOutcome("1 dead letter was deleted.")

	loadPage(t, n, "user?name=ann").submit("permissions/add", "topic=a&access=write").
		submit("permissions/add", "topic=a&access=read").confirm("permissions/add").expect("result", "1 rule was updated.")
	loadPage(t, n, "bans").submit("bans/add", "what=dev-7 &life=").
		submit("bans/add", "what=dev-7").expect("question", "replaces one that never ends").confirm("bans/add").expect("result", "1 ban was replaced.").
		submit("bans/add", "what=dev-19*").expect("question", "* is not a wildcard")
	for i := range 101 { // more than a page of the API
		dialPlain(t, l.nodes[i%2], fmt.Sprint("crowd-", i), false, "crowd")
	}
	loadPage(t, n, "bans").submit("bans/add", "by=address&what=0.0.0.0/0").expect("question", "disconnects 101 clients")
	loadPage(t, n, "declaration").submit("group/add", "name=g&topic=g").expect("refusal", "already declared")

	loadPage(t, n, "group?name=d&state=dead_letter&since=2020-01-05+13:00:00").expect("jobs", "later")
	l.runStep(t, "sink add name=s topic=s type=http parallel=2 timeout=5s url="+l.target)
	loadPage(t, n, "sink?name=s").submit("sink/set", "parallel=&timeout=").expect("result", "1 sink was changed.")
	awaitJob(t, n, "sink show --jq .sinks[].settings|[.parallel,.timeout]", `[16,"30s"]`)
}

func TestConsoleHasNoDeadEnds(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	n, payload := l.nodes[0], "<script>"+strings.Repeat("0123456789", 300)+"end"
	l.runStep(t, "group add name=dead topic=dead")
	l.runStep(t, "group add name=jobs topic=waiting")
	l.bury(t, "dead", payload)
	runAdminLine(t, l.nodes[1], "pub topic=waiting --qos=2 --retain", "message="+payload)
	findID := func(group string) string {
		return strings.TrimSpace(runAdminLine(t, n, "job show --jq .jobs[].job_id group="+group))
	}
	for path, link := range map[string]string{
		"group?name=dead&state=dead_letter": findID("dead"), "group?name=jobs&state=waiting": findID("jobs"), "topics?show=retained": "waiting",
		"find-job?id=" + findID("dead"): findID("dead"), "find-job?id=" + findID("jobs"): findID("jobs"),
	} {
		resp, err := http.Get(loadPage(t, n, path).follow(link).expect("whole", payload).findLink("Download the payload"))
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !bytes.Equal(body, []byte(payload)) || !strings.HasPrefix(resp.Header.Get("Content-Disposition"), "attachment") {
			t.Errorf("%s: %d bytes with %v", path, len(body), resp.Header)
		}
	}

	dialPlain(t, n, "dev-1", false, "cmd/dev-1/#")
	dialPlain(t, l.nodes[1], "dev-2", true, "$share/g/+/dev-2")
	dialPlain(t, n, "dev-3", false, "other/#")
	for path, part := range map[string]string{"topics?q=cmd/%23+": "receivers", "clients?by=topic&q=cmd/%23": "found", "clients?q=%22dev-1%22+": "found"} {
		found := loadPage(t, n, path).expect(part, "dev-1").text(part)
		if strings.Contains(found, "dev-3") || strings.Contains(path, "cmd") != strings.Contains(found, "dev-2") {
			t.Errorf("%s finds %s", path, found)
		}
	}
	loadPage(t, n, "client?id=dev-1").submit("bans/add", "reason=floods")
	awaitGone(t, n, "dev-1")
	loadPage(t, n, "client?id=dev-1").expect("no-session", "no session").expect("bans", "floods").expect("events", "disconnected")
	loadPage(t, n, "events?q=client_disconnected").expect("events", "dev-1")

	trace := loadPage(t, n, "trace-topic")
	resp, err := http.PostForm(trace.base+"trace/topic", trace.fill("trace/topic", "topic=traced"))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	awaitJob(t, n, "audit show --arguments=TRACED --jq .entries[].code", "OK")

	keys := loadPage(t, n, "keys").submit("keys/create", "name=Night-Shift")
	keys.submit("keys/revoke", "")
	for i := range 110 {
		keys.send("users/delete", keys.fill("keys/create", fmt.Sprint("name=nobody-", i)))
	}
	loadPage(t, n, "audit?arguments=night-shift").expect("entries", "CreateApiKey", "DeleteApiKey")
	loadPage(t, n, "audit").expect("entries", "nobody-109").follow("Next page").expect("entries", "nobody-9 ", "DeleteApiKey")
}

func TestConsoleNamesTheNodeBehindACut(t *testing.T) {
	t.Parallel()
	skipShort(t)
	var cut sync.RWMutex
	var nodes []*clustertest.Node
	for _, name := range []string{"n1", "n2"} {
		cfg := clustertest.Config{Bin: bin(), Dir: filepath.Join(t.TempDir(), name), Name: name + "@127.0.0.1"}
		cfg.Settings = append(clustertest.PairSettings(), openConsole()...)
		if err := cfg.RelayLinks(t.Context(), 0, &cut); err != nil {
			t.Fatal(err)
		}
		n, err := clustertest.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		start(t, n)
		nodes = append(nodes, n)
	}
	if err := nodes[1].Join(t.Context(), nodes[0]); err != nil {
		t.Fatal(err)
	}
	awaitMembers(t, nodes...)
	createKey(t, nodes[0])
	cut.Lock()
	defer cut.Unlock()
	awaitQuorum(t, nodes[0], false)
	for _, form := range [][3]string{{"bans", "bans/add", "what=dev-7"}, {"keys", "keys/revoke", ""}} {
		page := loadPage(t, nodes[0], form[0]).submit(form[1], form[2])
		if page.text("question") != "" {
			page = page.confirm(form[1])
		}
		if page.text("refusal") == "" && !strings.Contains(page.text("result"), nodes[1].Name) || findNodes(page.root, "class", "note ok") != nil {
			t.Errorf("%s: %s", form[1], page.text("main"))
		}
	}
}

func TestConsoleAddsASinkWithAPrivateCA(t *testing.T) {
	t.Parallel()
	skipShort(t)
	authority, posted := certtest.NewCA(), make(chan string, 10)
	target := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) == "forbidden" {
			w.WriteHeader(http.StatusUnauthorized)
		} else if r.Method == http.MethodPost {
			posted <- string(body)
		}
	}))
	target.TLS = &tls.Config{Certificates: []tls.Certificate{authority.Issue("target", certtest.Hosts("127.0.0.1")).TLS()}, MinVersion: tls.VersionTLS12}
	target.StartTLS()
	defer target.Close()
	n := startCluster(t, 1, openConsole()...)[0]
	loadPage(t, n, "sink?type=http").submit("sink/add", "name=s&topic=s&url="+target.URL).
		submit("sink/test", "").expect("tested", "failed", "certificate").
		submit("sink/set", "ca_file="+url.QueryEscape(authority.File(t))).
		submit("sink/test", "").expect("tested", "passed")
	runAdminLine(t, n, "pub topic=s message=pizza --qos=2")
	if got := <-posted; got != "pizza" {
		t.Errorf("the target got %q", got)
	}
	runAdminLine(t, n, "pub topic=s message=forbidden --qos=2")
	await(t, func() error {
		if text := loadPage(t, n, "sink?name=s").submit("sink/test", "").text("tested"); !strings.Contains(text, "deliveries fail") {
			return fmt.Errorf("the test says %q", text)
		}
		return nil
	})
}

// TestSystemConsolePagesSayWhenTheyAreOld has all live pages open while their node hangs, and while it is dead.
func TestSystemConsolePagesSayWhenTheyAreOld(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	n := l.nodes[0]
	for _, line := range []string{"group add name=g topic=g", "group add name=h topic=h history=1d", "leave sleeper g"} {
		l.runStep(t, line)
	}
	b := browser.Start(t, "http://"+n.HTTP+"/console/")
	paths, _ := json.Marshal([]string{
		"./", "clients", "client?id=sleeper", "client?id=nobody", "groups", "group?name=g", "group?name=h", "nodes", "bridges", "losses", "events", "events?q=x",
		"unmatched", "topics?show=busiest",
	})
	b.Open("manual", "main")
	browser.Value[bool](b, `window.pages = `+string(paths)+`.map((path) => open(path, '', 'popup')); true`)
	awaitPages := func(condition string) time.Duration {
		t.Helper()
		begin := time.Now()
		await(t, func() error {
			if others := browser.Value[[]string](b, `pages.filter((w) => !(`+condition+`)).map((w) => w.location.href)`); len(others) > 0 {
				return fmt.Errorf("%s is false for %v", condition, others)
			}
			return nil
		})
		return time.Since(begin)
	}
	awaitPages(`w.isFirstLoad = w.document.readyState === 'complete' && w.document.querySelector('[data-live]')`)
	for _, fault := range []struct{ begin, end func() }{{func() { n.Hang() }, func() { n.Resume() }}, {n.Kill, func() { start(t, n) }}} {
		fault.begin()
		if took := awaitPages(`w.document.querySelector('#stale:not([hidden])')?.innerText.includes('does not answer')`); took > 15*time.Second*slowdown {
			t.Errorf("the pages needed %v to notice", took)
		}
		fault.end()
		awaitPages(`w.document.querySelector('#stale').hidden && w.isFirstLoad`)
	}
	runAdminLine(t, n, "group delete name=g")
	awaitPages(`!w.location.search.endsWith('=g') || w.document.querySelector('#error')`)
}

// TestSystemConsoleKeepsAQuestionAndItsMoment uses only the keyboard.
func TestSystemConsoleKeepsAQuestionAndItsMoment(t *testing.T) {
	t.Parallel()
	skipShort(t)
	n := startCluster(t, 1, openConsole()...)[0]
	runAdminLine(t, n, "group add name=g topic=g")
	b := browser.Start(t, "http://"+n.HTTP+"/console/")
	b.Open("group?name=g", "#actions")
	tabTo := func(label string) {
		t.Helper()
		var seen []string
		for !slices.Contains(seen, label) {
			b.Do("moving the focus", browser.Press("\t"))
			if seen = append(seen, browser.Value[string](b, `document.activeElement.innerText`)); len(seen) > 50 {
				t.Fatalf("the focus does not reach %q: %.40q", label, seen)
			}
		}
		b.Do("pressing "+label, browser.Press(browser.Enter))
	}
	runAdminLine(t, n, "pub topic=g message=first --qos=2")
	b.Do("waiting for a refresh", browser.WaitVisible(`//*[@id='tabs']/a[.='Waiting 1']`))
	tabTo("Purge …")
	runAdminLine(t, n, "pub topic=g message=later --qos=2")
	browser.Value[bool](b, `refresh().then(() => { window.isRefreshed = true; }); true`)
	awaitScript(t, b, `window.isRefreshed === true`)
	b.Do("reading the question", browser.WaitVisible(`//dialog[@open]/form[contains(.,'the 1 waiting')]`))
	b.PictureCurrent("question")
	tabTo("Delete the jobs")
	b.Do("reading the result", browser.WaitVisible(`//span[.='1 job was deleted.']`), browser.WaitVisible(`//*[@id='tabs']/a[.='Waiting 1']`))
	b.PictureCurrent("result")

	browser.Value[bool](b, `{
		const pause = document.querySelector('[action$=pause] button');
		for (const detail of [1, 2]) pause.dispatchEvent(new MouseEvent('click', { bubbles: true, cancelable: true, detail }));
	}; true`)
	b.Do("pausing with a double click", browser.WaitVisible(`//button[.='Resume']`))
	if page := browser.Value[string](b, `location.pathname + location.search`); page != "/console/group?name=g" {
		t.Errorf("a reload would request %s", page)
	}
}

func TestSystemConsoleReleasesHeldJobs(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	l.runStep(t, "group add name=g topic=g")
	awaitJob(t, l.nodes[1], "group show --jq [.groups[].partitions[].node]|length", "2")
	for range 3 {
		runAdminLine(t, l.nodes[1], "pub topic=g message=m --qos=2")
	}
	b := browser.Start(t, "http://"+l.nodes[0].HTTP+"/console/")
	b.Use(browser.Wide)
	l.nodes[1].Hang()
	expectPart(t, b, "group?name=g", `//*[@id='tabs']/a[.='Waiting 0 + 3 held'] and //*[@id='held']//button and not(//p[contains(.,'idle')])`)
	expectPart(t, b, "", `contains(//*[@id='incident']/b, '3 jobs wait for it') and //*[@id='tile-waiting']/b = '3'`)
	const lowest = `Math.max(...['#incident button', '#tiles', '#cluster'].map((part) => document.querySelector(part).getBoundingClientRect().bottom))`
	if bottom := browser.Value[float64](b, lowest); bottom > 800 {
		t.Errorf("the first screen ends at %v pixels", bottom)
	}
	b.Do("releasing the jobs", browser.Click("#incident button"), browser.WaitVisible(`//dialog[contains(.,'3 jobs') and contains(.,'twice')]`),
		browser.Click("#question .danger"), browser.WaitVisible(`//span[.='3 held jobs were released.']`))
	expectPart(t, b, "group?name=g&state=waiting", `count(//*[@id='jobs']//tbody/tr) = 3`)
}
