package clustertest_test

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/browser"
)

//go:embed testdata/unlucky_click.js
var unluckyClick string

func awaitScript(t *testing.T, b *browser.Browser, condition string) {
	t.Helper()
	await(t, func() error {
		if !browser.Value[bool](b, condition) {
			return errors.New("this is still false: " + condition)
		}
		return nil
	})
}

func TestSystemConsoleActionsSurviveARefreshAndALostAnswer(t *testing.T) {
	t.Parallel()
	skipShort(t)
	l := startActionLab(t)
	b := browser.Start(t, "http://"+l.nodes[0].HTTP+"/console/")
	for _, action := range listActions(t) { // no subtests, because the browser reports to this test
		c := l.prepare(t, action, listActionCases()[action])
		b.Open(c.page, "main")
		arguments, _ := json.Marshal([]string{"/console/" + action, c.typed})
		browser.Value[bool](b, fmt.Sprintf(`(%s)(...%s).catch(String).then((text) => { window.outcome = text; }); true`, unluckyClick, arguments))
		awaitScript(t, b, `'outcome' in window`)
		outcome := browser.Value[string](b, `window.outcome`)
		if strings.Contains(outcome, "continues if you leave") {
			b.Do("waiting for "+action, browser.WaitVisible(`//*[@class='operation' and contains(.,'`+c.result+`')]`))
		} else if !strings.Contains(outcome, c.result) {
			t.Errorf("%s: %s", action, outcome)
		}
	}
}
