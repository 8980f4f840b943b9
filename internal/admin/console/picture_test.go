package console

import (
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/browser"
)

// update makes the tests write the pictures of docs/guides/operate.md.
var update = os.Getenv("UPDATE_GOLDEN") != ""

// TestSystemPicturesOfDocs takes the pictures of docs/guides/operate.md, of a cluster with names as on that page.
func TestSystemPicturesOfDocs(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a browser")
	}
	c := newConsole(&sample{}, keyRing(), 1)
	c.IsOpen = true
	const lastSeen = 8.6 // minutes ago
	c.Recorder.record(minutesAgo(lastSeen).AsTime(), histories{host125: makeHistory(host125, lastSeen)})
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	b := browser.Start(t, srv.URL+Path)
	for _, p := range []struct{ name, path, last string }{ // last is the lowest part that is in the picture
		{"overview", "", "#history"},
		{"refused", "events?kind=refused", "#events"},
		{"client", "client?id=oven", "#messages"},
		{"losses", "losses?by=client", "#losses"},
	} {
		b.Picture("sample-"+p.name, p.path)
		if update {
			b.WriteFigure(p.name, p.path, p.last)
		}
		if info, err := os.Stat(browser.FigureFile(p.name)); err != nil || info.Size() > 100<<10 {
			t.Errorf("the picture %s is missing or larger than 100 KiB: %v", p.name, err)
		}
	}
}

func TestSystemEveryPageWorksOnAPhoneAndWithTheKeyboard(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a browser")
	}
	c := newConsole(&api{id: strings.Repeat("a-long-name", 8)}, keyRing(), 1)
	c.IsOpen = true
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	b := browser.Start(t, srv.URL+Path)
	const listUnreachable = `{
		for (const part of document.querySelectorAll('details, dialog')) part.open = true;
		const controls = [...document.querySelectorAll('a, button, input, select, textarea, summary')].filter((c) => c.checkVisibility() && !c.disabled);
		const hasName = (c) => c.innerText || c.ariaLabel || c.labels?.length;
		controls.filter((c) => (c.focus(), c.tabIndex !== 0 || document.activeElement !== c || !hasName(c))).map((c) => c.outerHTML);
	}`
	for _, screen := range []browser.Screen{{Name: "phone", Width: 360, Scheme: "light"}, {Name: "dark", Width: 1280, Scheme: "dark"}} {
		b.Use(screen)
		for _, path := range append(everyPage(), "manual", "manual/operate") {
			b.Open(path, "main")
			if controls := browser.Value[[]string](b, listUnreachable); len(controls) > 0 {
				t.Errorf("%s has controls without a name, or which the keyboard does not reach: %.200q", path, controls)
			}
			b.CheckLayout(path, screen)
		}
	}
}
