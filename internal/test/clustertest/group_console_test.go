package clustertest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/browser"
)

// TestSystemGroupConsole gives up the jobs of a hung worker, and handles the dead letters in a browser.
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
	run("group add topic=jobs window=4", "name="+markup)
	dialPlain(t, nodes[1], "hung", true, "$share/"+markup+"/jobs")
	for i := range 4 {
		runAdminLine(t, nodes[i%2], "pub topic=jobs --qos=2", "message="+markup)
	}
	expect("[4,0,4,0,0,0]")

	b.Open("groups", "#key")
	b.Do("logging in", browser.Type("#key", createKey(t, nodes[0])+browser.Enter), browser.WaitVisible("#groups"),
		browser.Click("#groups tbody a"), browser.WaitVisible("#chart-backlog"))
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
	for _, part := range []string{"h1", "#dead-letters .payload"} {
		if got := browser.Value[string](b, `document.querySelector('`+part+`').textContent`); got != markup {
			t.Errorf("%s shows %q", part, got)
		}
	}
	submitForm(t, b, page, browser.Click("#dead-letters tbody .act summary"), browser.Click("#dead-letters tbody .danger"))
	expect("[4,0,0,4,0,3]")
	submitForm(t, b, page, browser.Click("#dead-letters .actions summary"), browser.Click(`//button[.='Replay all']`))
	expect("[7,3,0,4,0,0]")
	submitForm(t, b, page, browser.Click(`//summary[.='Purge …']`), browser.Click(`//button[.='Delete the jobs']`))
	expect("[7,0,0,4,3,0]")
	expectPart(t, b, "audit", `//tr[contains(.,'Group.PurgeGroup')]`)
}
