package console

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/html"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

const (
	// encodedSuffix ends the name of a form's field whose value is in Base64.
	encodedSuffix = "64"
	// seenPrefix begins the names of the hidden fields that change whenever a page is rendered. update.js knows it too.
	seenPrefix = "seen_"
	// ceilingField has the numbers that the question of a form has announced, for admin.WithCeilings.
	ceilingField = seenPrefix + "counts"
	// sinceField and untilField have the period that a question has shown, and totalField the number of jobs in it.
	sinceField = seenPrefix + "since"
	untilField = seenPrefix + "until"
	totalField = seenPrefix + "total"
	// markField separates the work that a question has shown from later work. It has the mark of a client's queue, or a moment for a group.
	markField = seenPrefix + "mark"
	// arrivalsField has the number of messages that a group or a session had received when its question was made.
	arrivalsField = seenPrefix + "arrivals"
	// formerPrefix begins the name of the hidden field with the value that a setting had when the form was opened.
	formerPrefix = "former_"
)

// hiddenField returns a hidden field with a name that a client has chosen. Browsers change line breaks and
// NUL in the values of fields, and formText trims spaces, so such names are sent in Base64.
func hiddenField(field, value string) template.HTML {
	if strings.ContainsAny(value, "\r\n\x00") || strings.TrimSpace(value) != value {
		field, value = field+encodedSuffix, base64.RawURLEncoding.EncodeToString([]byte(value))
	}
	return template.HTML(`<input type="hidden" name="` + field + `" value="` + template.HTMLEscapeString(value) + `">`)
}

// announceCount returns a hidden field that keeps an action from exceeding one count of effect.Report.
func announceCount(key string, count int64) template.HTML {
	return hiddenField(ceilingField, key+"="+strconv.FormatInt(count, 10))
}

// announceMoment returns the hidden fields that limit an action to the jobs that a page has counted.
func announceMoment(counted time.Time, jobs int64) template.HTML {
	return hiddenField(untilField, formatMoment(counted)) + hiddenField(totalField, strconv.FormatInt(jobs, 10))
}

// formName is formText for a field that a link has filled in. It keeps the spaces of that name, which may be the very fault to find.
func (r *request) formName(field string) string {
	if linked := r.formText(formerPrefix + field); linked == r.PostForm.Get(field) {
		return linked
	}
	return r.formText(field)
}

// formText returns the exact value of a hiddenField, or what a user has typed without the spaces around it.
func (r *request) formText(field string) string {
	if b, err := base64.RawURLEncoding.DecodeString(r.PostForm.Get(field + encodedSuffix)); err == nil && len(b) > 0 {
		return string(b)
	}
	return strings.TrimSpace(r.PostForm.Get(field))
}

// refuseField returns an error that the page shows beside a field.
func refuseField(field, rule string) error { return &groupinfo.FieldError{Field: field, Rule: rule} }

// queryText returns a parameter of the address without the spaces around it.
func (r *request) queryText(name string) string { return strings.TrimSpace(r.URL.Query().Get(name)) }

// The next functions make the frame of the dialog in which a page asks before an action. A template puts a form between openDialog and the end tag:
//
//	{{dialog "purge" "danger" "Purge …" "Delete the jobs?"}}<form …>…{{answers "danger" "Delete the jobs"}}</form></dialog>
//
// The class is danger only if the action destroys something.

// openDialog returns a button and the beginning of the dialog that it opens. The title gets the focus, so that Enter confirms nothing.
func openDialog(id, class, label, title string) template.HTML {
	return formatHTML(`<button type="button" class="%[2]s" command="show-modal" commandfor="ask-%[1]s">%[3]s</button>`+
		`<dialog id="ask-%[1]s" aria-labelledby="ask-%[1]s-title"><h2 id="ask-%[1]s-title" tabindex="-1" autofocus>%[4]s</h2>`, id, class, label, title)
}

// listAnswers returns the buttons at the end of a dialog's form.
func listAnswers(class, label string) template.HTML {
	return formatHTML(`<div class="answers"><button class="%s">%s</button><button formmethod="dialog" formnovalidate>Go back</button></div>`, class, label)
}

func formatHTML(format string, texts ...string) template.HTML {
	escaped := make([]any, len(texts))
	for i, text := range texts {
		escaped[i] = template.HTMLEscapeString(text)
	}
	return template.HTML(fmt.Sprintf(format, escaped...)) //nolint:gosec // the texts are escaped
}

// The rest of this file copies the submitted values into the form of a rendered page, so that the templates need no code for that.

// restoreForm fills in the form that was sent, except its secrets, and moves the refusal into it. The page may no longer have that form.
func (res *result) restoreForm(page *bytes.Buffer, sent url.Values) error {
	if res.err == nil && !res.keepsForm && res.Question == nil {
		return nil
	}
	document, err := html.Parse(page)
	if err != nil {
		return err
	}
	forms := listElements(document, "form")
	if i := slices.IndexFunc(forms, func(form *html.Node) bool { return hasSent(form, res.Action, sent) }); i >= 0 {
		for _, control := range listElements(forms[i], "input", "textarea", "select") {
			refill(control, sent)
		}
		for n := range forms[i].Ancestors() {
			setFlag(n, "open", n.Data == "dialog" && res.err != nil)
		}
		res.moveRefusal(document, forms[i])
	}
	return html.Render(page, document)
}

// hasSent reports whether a form has some action, and hidden fields that name the same object as the sent ones.
func hasSent(form *html.Node, action string, sent url.Values) bool {
	hasAction := readAttribute(form, "action") == action
	for _, n := range listElements(form, "input", "button") {
		name := readAttribute(n, "name")
		namesObject := isHidden(n) && name != "from" && !strings.HasPrefix(name, seenPrefix) && !strings.HasPrefix(name, formerPrefix)
		if namesObject && sent.Get(name) != readAttribute(n, "value") {
			return false
		}
		hasAction = hasAction || readAttribute(n, "formaction") == action
	}
	return hasAction
}

func refill(control *html.Node, sent url.Values) {
	name, kind := readAttribute(control, "name"), readAttribute(control, "type")
	switch {
	case kind == "checkbox" || kind == "radio":
		setFlag(control, "checked", slices.Contains(sent[name], readAttribute(control, "value")))
	case kind == "password" || readAttribute(control, "class") == "secret" || strings.HasPrefix(name, seenPrefix) || !sent.Has(name):
	case control.Data == "select":
		for _, option := range listElements(control, "option") {
			setFlag(option, "selected", readAttribute(option, "value") == sent.Get(name))
		}
	case control.Data == "textarea":
		control.FirstChild, control.LastChild = nil, nil
		control.AppendChild(&html.Node{Type: html.TextNode, Data: sent.Get(name)})
	default:
		setAttribute(control, "value", sent.Get(name))
	}
}

// moveRefusal puts the refusal behind the field that has caused it, or else at the end of the form.
func (res *result) moveRefusal(document, form *html.Node) {
	notes := listElements(document, "div")
	i := slices.IndexFunc(notes, func(n *html.Node) bool { return readAttribute(n, "id") == "refusal" })
	if i < 0 {
		return
	}
	notes[i].Parent.RemoveChild(notes[i])
	control := findControl(form, res.err)
	if control == nil {
		form.InsertBefore(notes[i], findAnswers(form))
		return
	}
	setAttribute(control, "aria-invalid", "true")
	setAttribute(control, "aria-describedby", "refusal")
	control.Parent.InsertBefore(notes[i], control.NextSibling)
}

// findAnswers returns the buttons at the end of a form in a dialog, or nil.
func findAnswers(form *html.Node) *html.Node {
	for n := range form.ChildNodes() {
		if readAttribute(n, "class") == "answers" {
			return n
		}
	}
	return nil
}

// findControl returns the field that an error is about, or nil. An invalid request can only be about the one field in which a user types.
func findControl(form *html.Node, err error) *html.Node {
	controls, field := slices.DeleteFunc(listElements(form, "input", "textarea", "select"), isHidden), findField(err)
	for _, c := range controls {
		if readAttribute(c, "name") == field || slices.Contains(strings.Fields(readAttribute(c, "data-arguments")), field) {
			return c
		}
	}
	controls = slices.DeleteFunc(controls, func(c *html.Node) bool { return c.Data == "select" })
	if len(controls) == 1 && status.Code(err) == codes.InvalidArgument {
		return controls[0]
	}
	return nil
}

// findField returns the field of a form, or the argument of a call, that an error is about.
func findField(err error) string {
	if e, ok := errors.AsType[*groupinfo.FieldError](err); ok {
		return e.Field
	}
	if e := apierror.FromStatus(status.Convert(err)); e != nil {
		return strings.ReplaceAll(e.Metadata["argument"], "-", "_")
	}
	return ""
}

func listElements(root *html.Node, tags ...string) (found []*html.Node) {
	for n := range root.Descendants() {
		if n.Type == html.ElementNode && slices.Contains(tags, n.Data) {
			found = append(found, n)
		}
	}
	return found
}

func isHidden(n *html.Node) bool { return readAttribute(n, "type") == "hidden" }

func readAttribute(n *html.Node, key string) string {
	if i := slices.IndexFunc(n.Attr, func(a html.Attribute) bool { return a.Key == key }); i >= 0 {
		return n.Attr[i].Val
	}
	return ""
}

func setAttribute(n *html.Node, key, value string) {
	setFlag(n, key, false)
	n.Attr = append(n.Attr, html.Attribute{Key: key, Val: value})
}

func setFlag(n *html.Node, key string, isSet bool) {
	if n.Attr = slices.DeleteFunc(n.Attr, func(a html.Attribute) bool { return a.Key == key }); isSet {
		n.Attr = append(n.Attr, html.Attribute{Key: key})
	}
}
