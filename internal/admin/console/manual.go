package console

import (
	"html/template"
	"net/http"
	"net/url"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
)

// manualHits is the number of sections that a search shows.
const manualHits = 50

// manualPage is a page of the manual, the result of a search, or else the index.
type manualPage struct {
	Chapters []manualChapter
	Text     template.HTML
	Query    string
	Hits     []manualHit
	Total    int64
}

type manualChapter struct {
	Title     string
	Entries   []manualEntry
	IsCurrent bool
}

type manualEntry struct {
	Link    tab
	Summary string
}

type manualHit struct {
	manual.Hit
	URL string
}

// linkManual returns the address of a section from package remedy.
func linkManual(reference string) string { return manualURL(manual.ParseReference(reference)) }

func manualURL(ref manual.Reference) string {
	return (&url.URL{Path: Path + "manual/" + ref.Page, Fragment: ref.Section}).String()
}

func listManualChapters(currentPage string) (chapters []manualChapter) {
	for _, c := range manual.ListChapters() {
		chapter := manualChapter{Title: c.Title}
		for _, e := range c.Entries {
			link := tab{e.Title, manualURL(manual.Reference{Page: e.Page}), e.Page == currentPage}
			chapter.Entries = append(chapter.Entries, manualEntry{link, e.Summary})
			chapter.IsCurrent = chapter.IsCurrent || link.IsCurrent
		}
		chapters = append(chapters, chapter)
	}
	return chapters
}

// manualIndex shows the index, or the sections that match the parameter q.
func (s *Console) manualIndex(r *request) error {
	s.renderSearch(r, http.StatusOK, r.queryText("q"))
	return nil
}

func (s *Console) renderSearch(r *request, status int, query string) {
	p := manualPage{Chapters: listManualChapters(""), Query: query}
	hits, total := manual.Search(p.Query, manualHits)
	for _, hit := range hits {
		p.Hits = append(p.Hits, manualHit{hit, manualURL(hit.Reference)})
	}
	p.Total = int64(total)
	s.render(r, status, "manual", "Manual", p)
}

func (s *Console) manual(r *request) error {
	page := r.PathValue("page")
	if content, isFile := manual.ReadFile(page); isFile {
		r.w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		r.w.Header().Set("Content-Disposition", "attachment") // the address has the name
		_, _ = r.w.Write(content)                             // fails when the browser has disconnected
		return nil
	}
	d, err := manual.Open(manual.Reference{Page: page})
	if err != nil {
		s.renderSearch(r, http.StatusNotFound, strings.ReplaceAll(page, "-", " "))
		return nil //nolint:nilerr // a search for the name takes the place of the page
	}
	title := d.Text(d.Blocks[0])
	text, err := d.RenderHTML(manualURL)
	if err != nil {
		return err
	}
	p := manualPage{Chapters: listManualChapters(page), Text: template.HTML(text)} // the text comes from the embedded manual only
	s.render(r, http.StatusOK, "manual", title, p)
	return nil
}
