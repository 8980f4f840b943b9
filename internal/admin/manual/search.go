package manual

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/yuin/goldmark/v2/ast"
	tables "github.com/yuin/goldmark/v2/extension/ast"
)

// Hit is a section that a search has found.
type Hit struct {
	Reference
	// Title has the titles of the page and of the section.
	Title string
	// Excerpt is a part of the section's best passage.
	Excerpt []Word
}

// Word is a word of an excerpt.
type Word struct {
	Text    string
	IsMatch bool
}

// Search returns the best sections that contain every word of the query, and the number of all such sections. Letter case and
// a plural s do not matter, and a word also matches the longer words that begin with it. Equal hits are in the order of the index.
func Search(query string, limit int) (hits []Hit, total int) {
	wanted := parseTerms(query)
	if len(wanted) == 0 {
		return nil, 0
	}
	var matches []match
	for _, s := range listSections() {
		if wanted.areAllIn(s) {
			matches = append(matches, wanted.rate(s))
		}
	}
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Compare(b.score, a.score) })
	for _, m := range spreadPages(matches)[:min(limit, len(matches))] {
		title := m.pageTitle.text
		if m.Section != "" {
			title += ": " + m.heading.text
		}
		hits = append(hits, Hit{Reference: m.Reference, Title: title, Excerpt: wanted.cutExcerpt(m.best)})
	}
	return hits, len(matches)
}

// spreadPages moves all but the first few matches of each page to the end, so that a long reference does not hide the guides.
func spreadPages(matches []match) []match {
	const few = 3
	var first, rest []match
	count := map[string]int{}
	for _, m := range matches {
		count[m.Page]++
		if count[m.Page] <= few {
			first = append(first, m)
		} else {
			rest = append(rest, m)
		}
	}
	return append(first, rest...)
}

// terms are the words of a query in lower case, each once.
type terms []string

func parseTerms(query string) (found terms) {
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		word = strings.Trim(word, "\"'`,.?!:;()")
		if len(word) > len("tls") {
			word = strings.TrimSuffix(word, "s")
		}
		if word != "" && !slices.Contains(found, word) {
			found = append(found, word)
		}
	}
	return found
}

// hasTerm reports whether a word of the text begins with term. An underscore or a dot begins a word, as in the name of a setting.
func hasTerm(folded, term string) bool {
	isInWord := func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
	first, _ := utf8.DecodeRuneInString(term)
	for at := 0; ; at++ {
		i := strings.Index(folded[at:], term)
		if i < 0 {
			return false
		}
		at += i
		if before, _ := utf8.DecodeLastRuneInString(folded[:at]); !isInWord(before) || !isInWord(first) {
			return true
		}
	}
}

func (t terms) areAllIn(s section) bool {
	for _, term := range t {
		has := func(p passage) bool { return hasTerm(p.folded, term) }
		if !has(s.pageTitle) && !has(s.heading) && !slices.ContainsFunc(s.passages, has) {
			return false
		}
	}
	return true
}

func (t terms) countIn(folded string) (count int) {
	for _, term := range t {
		if hasTerm(folded, term) {
			count++
		}
	}
	return count
}

// match is a section that has all terms.
type match struct {
	section
	best  passage
	score int
}

// The points of a section. They are multiplied by the number of terms to which they apply.
const (
	pointsInHeading   = 8
	pointsInPageTitle = 3
	pointsInGuide     = 3 // a guide explains more than a reference does
	pointsInPassage   = 2
	pointsInPhrase    = 2 // the terms follow each other
	pointsDefined     = 6 // the passage is the row of a table that explains the terms, such as that of a setting
)

func (t terms) rate(s section) match {
	m := match{section: s, score: -1}
	phrase := strings.Join(t, " ")
	for _, p := range s.passages {
		score := pointsInPassage * t.countIn(p.folded)
		if hasTerm(p.folded, phrase) {
			score += pointsInPhrase * len(t)
		}
		if name, _, isRow := strings.Cut(p.folded, " · "); isRow && (name == phrase || name == phrase+"s") {
			score += pointsDefined * len(t)
		}
		if score > m.score {
			m.best, m.score = p, score
		}
	}
	m.score += pointsInHeading*t.countIn(s.heading.folded) + pointsInPageTitle*t.countIn(s.pageTitle.folded)
	if s.isInGuide {
		m.score += pointsInGuide * len(t)
	}
	return m
}

// cutExcerpt returns the words around the first match.
func (t terms) cutExcerpt(p passage) []Word {
	const length, lead = 30, 8
	var words []Word
	for text := range strings.FieldsSeq(p.text) {
		words = append(words, Word{text, t.countIn(strings.ToLower(text)) > 0})
	}
	firstMatch := slices.IndexFunc(words, func(w Word) bool { return w.IsMatch })
	if start := min(firstMatch-lead, len(words)-length); start > 0 {
		words = words[start:]
		words[0] = Word{Text: "…"}
	}
	if len(words) > length {
		words = append(words[:length], Word{Text: "…"})
	}
	return words
}

// section is the text between two headings, prepared for a search.
type section struct {
	Reference
	pageTitle, heading passage
	passages           []passage
	isInGuide          bool
}

// passage is a paragraph, an item of a list, a row of a table, or a block of code, on one line.
type passage struct {
	text   string
	folded string // text in lower case
}

func newPassage(text string) passage {
	text = strings.Join(strings.Fields(strings.ReplaceAll(text, "`", "")), " ")
	return passage{text, strings.ToLower(text)}
}

// listSections returns all sections in the order of the index. They take about 4 MB, so only the first search reads them.
var listSections = sync.OnceValue(func() (sections []section) {
	for _, entry := range ListPages() {
		if d, err := Open(Reference{Page: entry.Page}); err == nil { // ListPages returns only pages that exist
			sections = append(sections, d.splitSections(entry)...)
		}
	}
	return sections
})

// FindSection returns the first section with this id, on whichever page it is. Nodes of another release can name a page that
// this one does not have.
func FindSection(id string) (ref Reference, ok bool) {
	for _, s := range listSections() {
		if id != "" && s.Section == id {
			return s.Reference, true
		}
	}
	return Reference{}, false
}

// splitSections also gives the first section the page's summary, so that a search finds the words of the index.
func (d *Document) splitSections(entry Entry) []section {
	title := newPassage(entry.Title)
	newSection := func(id string, heading passage) section {
		return section{Reference: Reference{entry.Page, id}, pageTitle: title, heading: heading, isInGuide: !strings.HasPrefix(d.file, "reference/")}
	}
	sections := []section{newSection("", title)}
	sections[0].passages = []passage{newPassage(entry.Summary)}
	for _, block := range d.Blocks[1:] {
		if id, isHeading := block.Attribute("id"); isHeading {
			sections = append(sections, newSection(id.Value(d.source), newPassage(d.Text(block))))
			continue
		}
		last := &sections[len(sections)-1]
		last.passages = d.appendPassages(last.passages, block)
	}
	return sections
}

func (d *Document) appendPassages(passages []passage, block ast.Node) []passage {
	switch b := block.(type) {
	case *ast.Paragraph:
		return append(passages, newPassage(d.Text(block)))
	case *ast.CodeBlock:
		return append(passages, newPassage(strings.Join(d.Code(b), " ")))
	case *tables.TableRow:
		var cells []string
		for cell := block.FirstChild(); cell != nil; cell = cell.NextSibling() {
			if text := d.Text(cell); text != "" {
				cells = append(cells, text)
			}
		}
		return append(passages, newPassage(strings.Join(cells, " · ")))
	case *tables.TableHeader:
		return passages
	}
	for child := block.FirstChild(); child != nil; child = child.NextSibling() {
		passages = d.appendPassages(passages, child)
	}
	return passages
}
