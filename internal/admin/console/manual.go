package console

import (
	"html/template"
	"net/http"
	"net/url"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
)

// manualPage is a page of the manual next to the list of all pages.
type manualPage struct {
	Pages []tab
	Text  template.HTML
}

// linkManual returns the address of a section from package remedy.
func linkManual(reference string) string { return manualURL(manual.ParseReference(reference)) }

func manualURL(ref manual.Reference) string {
	return (&url.URL{Path: Path + "manual/" + ref.Page, Fragment: ref.Section}).String()
}

func (s *Console) manual(r *request) error {
	page := r.PathValue("page")
	d, err := manual.Open(manual.Reference{Page: page})
	if err != nil {
		s.fail(r, http.StatusNotFound, name(sentence(err.Error())))
		return nil //nolint:nilerr // the page shows the error
	}
	title := d.Text(d.Blocks[0])
	text, err := d.RenderHTML(manualURL)
	if err != nil {
		return err
	}
	p := manualPage{Text: template.HTML(text)} // it comes from the embedded manual only
	for _, entry := range manual.ListPages() {
		p.Pages = append(p.Pages, tab{entry.Title, manualURL(manual.Reference{Page: entry.Page}), entry.Page == page})
	}
	s.render(r, http.StatusOK, "manual", title, p)
	return nil
}
