package console

import (
	"go/ast"
	"go/parser"
	"go/token"
	"html"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// readSentences returns the string literals of the files with advice, except command lines, which only doctor shows.
func readSentences(t *testing.T) (texts []string) {
	t.Helper()
	for _, pattern := range []string{"*.go", "../groupstats/*.go", "../waitreport/*.go", "../readiness/*.go", "../../broker/readiness.go"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") || file == "advice.go" || filepath.Base(file) == "series.go" { // it describes metrics
				continue
			}
			source, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(source) {
				if l, ok := node.(*ast.BasicLit); ok && l.Kind == token.STRING {
					if text, _ := strconv.Unquote(l.Value); strings.Contains(text, " ") && !strings.HasPrefix(text, "mqadmin ") {
						texts = append(texts, strings.Replace(text, `"mqadmin group %s"`, `"mqadmin group set"`, 1))
					}
				}
			}
		}
	}
	return texts
}

// If this test fails for new advice, add a phrase to rewordings.
func TestAdviceQuotesNoCommand(t *testing.T) {
	command := regexp.MustCompile(`mqadmin [a-z]|"(group|sink|node|cluster|dead-letter) [a-z]+"|[a-z]:$`)
	sentences := readSentences(t)
	for _, text := range append(sentences, loneWitnessProblem(&pb.ShowClusterResponse{Members: []*pb.Member{{}}}).Help) {
		if shown := html.UnescapeString(string(advise(text, nil))); command.MatchString(shown) {
			t.Errorf("the console would show: %s", shown)
		}
	}
	if len(sentences) < 200 {
		t.Errorf("found only %d sentences", len(sentences))
	}
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "boss")
	for _, path := range everyPage() {
		if _, page := v.page(path); regexp.MustCompile(`mqadmin [a-z]`).MatchString(page) {
			t.Errorf("the page %q quotes a command", path)
		}
	}
}

func TestAdviceLinksToExistingPages(t *testing.T) {
	v := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "boss")
	for _, r := range rewordings {
		for _, link := range regexp.MustCompile(`href="([^"]*)"`).FindAllStringSubmatch(string(advise(r.phrase, &pb.Group{Name: "http"})), -1) {
			path, section, _ := strings.Cut(strings.TrimPrefix(html.UnescapeString(link[1]), Path), "#")
			if code, page := v.page(path); code != http.StatusOK || section != "" && !strings.Contains(page, ` id="`+section+`"`) {
				t.Errorf("%s: status %d, or the section is missing", link[1], code)
			}
		}
	}
}

func TestAdviceKeepsOtherTextAsItIs(t *testing.T) {
	got := advise(`Raise memory_budget for "<b>[a](b) max_online_messages" until "mqadmin group resume".`, &pb.Group{Name: `"<`})
	const want = `Raise <a href="/console/setting?key=memory_budget">memory_budget</a> for &#34;&lt;b&gt;[a](b) max_online_messages&#34; ` +
		`until you <a href="/console/group?name=%22%3C#actions">resume it</a>.`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
