package clustertest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// TestSystemGroupConsole declares a group in a browser, handles its jobs and dead letters, and drains a node.
func TestSystemGroupConsole(t *testing.T) {
	t.Parallel()
	skipShort(t)
	nodes := startCluster(t, 2, "listener.http.default.http_modules = [console]")
	b := browser.Start(t, "http://"+nodes[0].HTTP+"/console/")
	markup := strangeNames()[0]
	run := func(line string, args ...string) string {
		return strings.TrimSpace(runAdminLine(t, nodes[0], line, args...))
	}
	expect := func(want string) {
		t.Helper()
		await(t, func() error {
			if got := run("group show --jq .groups[]|[.accepted,.waiting,.in_flight,.dead,.dropped,.dead_letters]"); got != want {
				return fmt.Errorf("the figures are %s, want %s", got, want)
			}
			return nil
		})
	}
	b.Open("groups", "#key")
	b.Do("logging in", browser.Type("#key", createKey(t, nodes[0])+browser.Enter), browser.WaitVisible("#groups"))
	b.Picture("declaration", "declaration")
	submitForm(t, b, "declaration", browser.Type("[name=name]", markup), browser.Type("[name=topic]", "jobs"),
		browser.Type("[name=window]", browser.Delete+"4"+browser.Enter))
	dialPlain(t, nodes[1], "hung", true, "$share/"+markup+"/jobs")
	for i := range 4 {
		runAdminLine(t, nodes[i%2], "pub topic=jobs --qos=2", "message="+markup)
	}
	expect("[4,0,4,0,0,0]")

	b.Open("groups", "#groups")
	b.Do("opening the group", browser.Click("#groups tbody a"), browser.WaitVisible("#chart-backlog"))
	page := "group" + browser.Value[string](b, "location.search")
	submitForm(t, b, page, browser.Click(`//button[.='Pause']`))
	for position := range strings.FieldsSeq(run("queue show client-id=hung --position --no-headers")) {
		run("queue delete client-id=hung position=" + position)
	}
	expect("[4,0,0,4,0,4]")

	token := run("dead-letter show --limit=3 --jq .next_page_token", "group="+markup)
	last := run("dead-letter show --jq .dead_letters[]|[.reason,.member] --page-token="+token, "group="+markup)
	if last != `["operator","hung"]` {
		t.Errorf("the second page of dead letters is %s", last)
	}
	b.Picture("groups", "groups")
	b.Picture("group", page)
	deadPage := page + "&state=dead_letter"
	b.Picture("group-dead-letters", deadPage)
	for _, part := range []string{"h1", "#jobs td:last-child .payload"} {
		if got := browser.Value[string](b, `document.querySelector('`+part+`').textContent`); got != markup {
			t.Errorf("%s shows %q", part, got)
		}
	}
	submitForm(t, b, deadPage, browser.Click("#jobs tbody input"), browser.Click("#selected .danger"), browser.Click("#question .danger"))
	expect("[4,0,0,4,0,3]")
	submitForm(t, b, deadPage, browser.Click(`//button[.='Replay all …']`), browser.Click("#question .main"))
	expect("[7,3,0,4,0,0]")
	expectPart(t, b, page+"&state=waiting", `count(//*[@id='jobs']//tbody/tr) = 3`)
	b.Picture("group-waiting", page+"&state=waiting")
	b.Picture("job", "job"+browser.Value[string](b, `document.querySelector('#jobs tbody a').search`))
	expectWaiting(t, b, nodes[0], 3)
	submitForm(t, b, page, browser.Click(`//a[.='Change the settings']`), browser.WaitVisible("#declaration"),
		browser.Type("[name=ack_timeout]", browser.Delete+"1m"+browser.Enter))
	if got := run("group show --jq .groups[].settings|[.window,.paused,.ack_timeout]"); got != `[4,true,"60s"]` {
		t.Errorf("the settings are %s", got)
	}
	submitForm(t, b, page, browser.Click(`//button[.='Purge …']`), browser.Click(`//button[.='Delete the jobs']`))
	expect("[7,0,0,4,3,0]")
	submitForm(t, b, page, browser.Click(`//button[.='Delete …']`), browser.Click(`//button[.='Delete the group']`))
	drainInConsole(t, b, nodes[1])
	for _, call := range []string{"Group.AddGroup", "Group.SetGroup", "Group.PurgeGroup", "Group.DeleteGroup", "Maintenance.DrainNode"} {
		expectPart(t, b, "audit", `//tr[contains(.,'`+call+`')]`)
	}
}

// expectWaiting checks that the pages and the commands show the same number of waiting messages.
func expectWaiting(t *testing.T, b *browser.Browser, n *clustertest.Node, want int) {
	t.Helper()
	expectPart(t, b, "", fmt.Sprintf(`//*[@id='tile-waiting']/b = '%d' and //*[@id='chart-waiting']//b = '%[1]d'`, want))
	expectPart(t, b, "nodes", fmt.Sprintf(`sum(//*[@id='members']//td[@data-label='waiting']) = %d`, want))
	awaitJob(t, n, "cluster show --jq [[.members[].queued]|add]", fmt.Sprintf("[%d]", want))
	awaitJob(t, n, "top --jq [[.nodes[].waiting]|add]", fmt.Sprintf("[%d]", want))
}

// drainInConsole drains and uncordons a node that does not serve the browser.
func drainInConsole(t *testing.T, b *browser.Browser, n *clustertest.Node) {
	t.Helper()
	client := connect(t, who{Addr: n.MQTT, ID: "drained", Version: 5})
	submitForm(t, b, "nodes", browser.Click(`//button[.='Drain `+n.Name+` …']`), browser.Click("dialog[open] .main"))
	if reason := client.awaitEnd(t); reason != 0x9C {
		t.Errorf("the client was told 0x%02X", reason)
	}
	expectClosedPort(t, n)
	b.Picture("nodes-drained", "nodes")
	// Warnings about the disk of this machine can push the cordon into the folded part of the list.
	browser.Value[string](b, `sessionStorage['other-problems'] = 'open'`)
	b.Open("", "#problems")
	b.Do("reading about the cordon", browser.Click(`//div[contains(b,'is cordoned')]//summary`),
		browser.Click(`//div[contains(b,'is cordoned')]//a[.='Read more']`), browser.WaitVisible("article :target"))
	b.Picture("manual", "manual/troubleshooting")
	submitForm(t, b, "nodes", browser.Click(`//button[.='Uncordon `+n.Name+`']`))
	connect(t, who{Addr: n.MQTT, ID: "drained", Version: 5})
}
