package console

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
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
	if code, _ := v.page("manual/nothing"); code != http.StatusNotFound {
		t.Errorf("an unknown page has the status %d", code)
	}
}
