package console

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/test/browser"
)

func TestEveryRemedyOpensInTheConsole(t *testing.T) {
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "guest")
	var addresses []string
	files, _ := filepath.Glob("../remedy/*.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, reference := range regexp.MustCompile(`docs/[^"\s]+`).FindAllString(string(source), -1) {
			addresses = append(addresses, linkManual(reference))
		}
	}
	for _, step := range stepPages {
		if strings.HasPrefix(step.page, "manual/") {
			addresses = append(addresses, Path+step.page)
		}
	}
	_, overview := v.page("")
	links := regexp.MustCompile(`/console/manual/[^"]+#[^"]+`).FindAllString(overview, -1)
	if len(addresses) < 15 || len(links) == 0 || strings.Contains(overview, "docs/guides") {
		t.Errorf("%d remedies, and these links on the overview: %q", len(addresses), links)
	}
	for _, address := range append(addresses, links...) {
		path, section, _ := strings.Cut(strings.TrimPrefix(address, Path), "#")
		if code, page := v.page(path); code != http.StatusOK || section != "" && !strings.Contains(page, ` id="`+section+`"`) {
			t.Errorf("%s: status %d, or the section is missing", address, code)
		}
	}
	if code, page := v.page("manual/lost-disk"); code != http.StatusNotFound || !strings.Contains(page, "#replace-a-lost-disk") {
		t.Errorf("an unknown page has the status %d, or no search for its name", code)
	}
}

func TestTheManualHasAnIndexAndASearch(t *testing.T) {
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "guest")
	_, rest := v.page("manual")
	for _, entry := range manual.ListPages() {
		var isListed bool
		if _, rest, isListed = strings.Cut(rest, `href="`+linkManual(entry.Page)+`"`); !isListed {
			t.Fatalf("the index lacks %s, or has it in another place", entry.Page)
		}
	}
	for query, want := range map[string]string{
		"max_inflight_messages": `<mark>max_inflight_messages</mark>`,
		"node is down":          `href="/console/manual/troubleshooting#a-node-is-down"`,
		"node":                  "These are the best 50",
		"<command>":             `<mark>&lt;command&gt;</mark>`,
		`"><script>alert(1)`:    `value="&#34;&gt;&lt;script&gt;alert(1)"`,
		"xylophone":             "No section contains",
	} {
		if code, page := v.page(strings.TrimPrefix(pageURL("manual", "q", query), Path)); code != http.StatusOK || !strings.Contains(page, want) {
			t.Errorf("the search for %s has the status %d, or lacks %s", query, code, want)
		}
	}
}

func TestSystemManualInABrowser(t *testing.T) {
	c := newConsole(&sample{}, keyRing(), 1)
	c.IsOpen = true
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	b := browser.Start(t, srv.URL+Path)
	b.Open("manual", ".chapters")
	b.Do("searching", browser.Press("/"), browser.Type("input[name=q]", "node is down"+browser.Enter), browser.Click(".hit a"), browser.WaitVisible(":target"))
	for _, path := range []string{"manual", "manual?q=listener.ssl", "manual/clients"} {
		b.PNG(path, browser.Screen{Name: "phone", Width: 390, Scheme: "dark"}) // fails if the page is wider
	}
}

func TestManualOffersItsFiles(t *testing.T) {
	v := enter(t, newConsole(&api{}, keyRing(), 1), "guest")
	for path, want := range map[string]string{"manual/operate": `href="/console/manual/alerts.yaml"`, "manual/alerts.yaml": "- alert: "} {
		_, page := v.page(path)
		expectOnPage(t, page, want)
	}
}
