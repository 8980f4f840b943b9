package console

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
)

func TestPagesQuoteNoCommand(t *testing.T) {
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "boss")
	for _, path := range everyPage() {
		if _, page := v.page(path); regexp.MustCompile(`mqadmin [a-z]`).MatchString(page) {
			t.Errorf("the page %q quotes a command", path)
		}
	}
}

func TestEachKindOfStepLinksToAPage(t *testing.T) {
	source, err := os.ReadFile("../remedy/remedy.go")
	kinds := regexp.MustCompile(`(?m)^\t\w+ +Kind = "(.+)"$`).FindAllStringSubmatch(string(source), -1)
	if err != nil || len(kinds) != len(stepPages) {
		t.Fatalf("%d kinds have %d pages; error %v", len(kinds), len(stepPages), err)
	}
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "boss")
	for _, kind := range kinds {
		links := linkSteps([]*pb.Step{remedy.Kind(kind[1]).With("name", "http", "client-id", "c1", "memory_budget", "1GB")})
		if len(links) != 1 {
			t.Fatalf("%s has the links %v", kind[1], links)
		}
		path, section, _ := strings.Cut(strings.TrimPrefix(links[0].URL, Path), "#")
		if code, page := v.page(path); code != http.StatusOK || section != "" && !strings.Contains(page, ` id="`+section+`"`) {
			t.Errorf("%s: status %d, or the section is missing", links[0].URL, code)
		}
	}
}

func TestAdviceLinksOnlySettings(t *testing.T) {
	got := linkSettings(`Raise memory_budget for "<b> max_online_messages".`)
	if want := `Raise <a href="/console/setting?key=memory_budget">memory_budget</a> for &#34;&lt;b&gt; max_online_messages&#34;.`; string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
