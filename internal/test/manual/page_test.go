package manual

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// A snippet is a code span, a line of a code block, or the target of a link.
type snippet struct {
	line     int
	language string // the opening fence of the code block; empty for a span or link
	text     string
}

// A page is a parsed Markdown file.
type page struct {
	path    string
	code    []snippet
	links   []snippet
	anchors map[string]bool
}

var (
	codeSpan = regexp.MustCompile("`([^`]+)`")
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading  = regexp.MustCompile(`^#+ (.*)`)
)

func parsePage(name, text string) *page {
	p := &page{path: name, anchors: map[string]bool{}}
	var prose strings.Builder // the page with its code blocks blanked, because a span can continue on the next line
	language := ""
	for i, line := range strings.Split(text, "\n") {
		fence, isFence := strings.CutPrefix(strings.TrimSpace(line), "```")
		switch {
		case isFence && language == "":
			language = "```" + fence
		case isFence:
			language = ""
		case language != "":
			p.code = append(p.code, snippet{i + 1, language, line})
		default:
			prose.WriteString(line)
			if m := heading.FindStringSubmatch(line); m != nil {
				p.addAnchor(m[1])
			}
		}
		prose.WriteByte('\n')
	}
	p.code = append(p.code, findAll(codeSpan, prose.String())...)
	p.links = findAll(link, prose.String())
	return p
}

func findAll(re *regexp.Regexp, text string) (found []snippet) {
	line, counted := 1, 0
	for _, m := range re.FindAllStringSubmatchIndex(text, -1) {
		line, counted = line+strings.Count(text[counted:m[0]], "\n"), m[0]
		found = append(found, snippet{line: line, text: strings.Join(strings.Fields(text[m[2]:m[3]]), " ")})
	}
	return found
}

// addAnchor adds the anchor that GitHub generates for a heading.
func (p *page) addAnchor(title string) {
	base := strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, title)
	anchor := base
	for n := 1; p.anchors[anchor]; n++ {
		anchor = fmt.Sprintf("%s-%d", base, n)
	}
	p.anchors[anchor] = true
}

// A repository has everything that a page can refer to.
type repository struct {
	pages     map[string]*page
	paths     map[string]bool   // of files and directories
	names     map[string]bool   // the last parts of those paths
	words     map[string]bool   // snake_case words in the product's source code
	targets   map[string]bool   // of the Makefile
	mentioned map[string]string // pages that other files refer to, with one such file
}

var (
	snakeWord   = regexp.MustCompile(`[a-z][a-z0-9]*(?:_[a-z0-9]+)+`)
	makeTarget  = regexp.MustCompile(`(?m)^([a-z][a-z/-]*):`)
	pageMention = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b(?:#[\w-]+)?`)
)

func readRepository(t *testing.T) *repository {
	t.Helper()
	r := &repository{
		pages: map[string]*page{}, paths: map[string]bool{}, names: map[string]bool{},
		words: map[string]bool{}, targets: map[string]bool{}, mentioned: map[string]string{},
	}
	root := os.DirFS("../../..")
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (name == ".git" || name == "bin" || name == "dist" || name == "data") {
			return fs.SkipDir
		}
		r.paths[name], r.names[d.Name()] = true, true
		switch path.Ext(name) {
		case ".md", ".go", ".proto", ".lua", ".yaml", ".sh", ".html":
		default:
			if name != "Makefile" {
				return nil
			}
		}
		text, err := fs.ReadFile(root, name)
		r.addFile(name, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *repository) addFile(name, text string) {
	switch {
	case strings.HasSuffix(name, ".md"):
		r.pages[name] = parsePage(name, text)
		if name != "docs/reference/metrics.md" { // it is generated from the metrics, some of whose names are built at run time
			return
		}
	case strings.HasPrefix(name, "internal/test/manual/"):
		return
	case name == "Makefile":
		for _, m := range makeTarget.FindAllStringSubmatch(text, -1) {
			r.targets[m[1]] = true
		}
	}
	if strings.Contains(text, "docs/") {
		for _, mention := range pageMention.FindAllString(text, -1) {
			r.mentioned[mention] = name
		}
	}
	if !strings.HasSuffix(name, "_test.go") {
		for _, word := range snakeWord.FindAllString(text, -1) {
			r.words[word] = true
		}
	}
}
