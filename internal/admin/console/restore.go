package console

import (
	"bytes"
	"errors"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/html"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// This file puts what a user has typed back into the form of a rendered page, so that no template has to.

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
