package clustertest_test

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// This file uses the console as a browser without scripts does.

// openConsole are the settings of a console without a login.
func openConsole() []string {
	return []string{"listener.http.default.http_modules = [console]", "http_module.console.auth.mode = noauth"}
}

// consolePage is a response of the console.
type consolePage struct {
	t      *testing.T
	base   string
	status int
	root   *html.Node
}

func loadPage(t *testing.T, n *clustertest.Node, path string) consolePage {
	t.Helper()
	p := consolePage{t: t, base: "http://" + n.HTTP + "/console/"}
	return p.read(http.Get(p.base + path))
}

func (p consolePage) read(resp *http.Response, err error) consolePage {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	if p.root, err = html.Parse(resp.Body); err != nil {
		p.t.Fatal(err)
	}
	p.status = resp.StatusCode
	return p
}

// send posts the fields of a form.
func (p consolePage) send(action string, fields url.Values) consolePage {
	p.t.Helper()
	return p.read(http.PostForm(p.base+action, fields))
}

// submit sends a form of the page with some typed values.
func (p consolePage) submit(action, typed string) consolePage {
	p.t.Helper()
	return p.send(action, p.fill(action, typed))
}

// prepareClick returns the fields that make an action happen. If the action has a question, they are those of its answer.
// Otherwise the action has happened, and sending them again is a repetition.
func (p consolePage) prepareClick(action string, fields url.Values) url.Values {
	p.t.Helper()
	if asked := p.send(action, fields); asked.text("question") != "" {
		return asked.readAnswer()
	}
	return fields
}

// readAnswer returns the fields that confirm the question of a page.
func (p consolePage) readAnswer() url.Values {
	p.t.Helper()
	for _, dialog := range findNodes(p.root, "id", "question") {
		return readFields(dialog)
	}
	p.t.Fatalf("the page has no question: %s", p.text("main"))
	return nil
}

// confirm answers the question of a page.
func (p consolePage) confirm(action string) consolePage {
	p.t.Helper()
	return p.send(action, p.readAnswer())
}

// awaitOutcome returns the result or the refusal of an action. On a busy machine, any long action may outlast its response.
func (p consolePage) awaitOutcome() (text string) {
	p.t.Helper()
	if !strings.Contains(p.text("result"), "continues if you leave") {
		return cmp.Or(p.text("result"), p.text("refusal"))
	}
	await(p.t, func() error {
		operations := findNodes(p.read(http.Get(p.base)).root, "class", "operation")
		newest := operations[len(operations)-1]
		if text = strings.Join(strings.Fields(readText(newest)), " "); findAttribute(newest, "data-live") != "" {
			return errors.New("the action is running: " + text)
		}
		_, text, _ = strings.Cut(text, "Dismiss")
		return nil
	})
	return text
}

// expectOutcome fails unless the outcome of an action contains some texts.
func (p consolePage) expectOutcome(texts ...string) {
	p.t.Helper()
	outcome := p.awaitOutcome()
	for _, text := range texts {
		if !strings.Contains(outcome, text) {
			p.t.Errorf("the outcome %q lacks %q: %.1000s", outcome, text, p.text("main"))
		}
	}
}

// fill returns the fields of the last form with some action. typed is a query; a hidden field in it selects the form.
func (p consolePage) fill(action, typed string) url.Values {
	p.t.Helper()
	changes, err := url.ParseQuery(typed)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, form := range slices.Backward(findNodes(p.root, "method", "post")) {
		isUnchosen := findAttribute(form, "id") == "selected" && !changes.Has("id") && !changes.Has("client")
		if isUnchosen || findAttribute(form, "action") != "/console/"+action && findNodes(form, "formaction", "/console/"+action) == nil {
			continue
		}
		isOther := slices.ContainsFunc(findNodes(form, "type", "hidden"), func(n *html.Node) bool {
			name := findAttribute(n, "name")
			return changes.Has(name) && changes.Get(name) != findAttribute(n, "value")
		})
		if fields := readFields(form); !isOther {
			maps.Copy(fields, changes)
			return fields
		}
	}
	p.t.Fatalf("the page has no form for %s with %s: %s", action, typed, p.text("main"))
	return nil
}

func readFields(form *html.Node) url.Values {
	fields := url.Values{}
	for n := range form.Descendants() {
		name, kind := findAttribute(n, "name"), findAttribute(n, "type")
		switch {
		case n.Type != html.ElementNode:
		case n.Data == "textarea":
			fields.Set(name, readText(n))
		case n.Data == "select":
			chosen := append(findNodes(n, "selected", ""), n.FirstChild)[0]
			fields.Set(name, findAttribute(chosen, "value"))
		case n.Data == "input" && (kind != "checkbox" && kind != "radio" || slices.Contains(n.Attr, html.Attribute{Key: "checked"})):
			fields.Add(name, findAttribute(n, "value"))
		}
	}
	return fields
}

// text returns that of the element with an id, or "".
func (p consolePage) text(id string) string {
	for _, n := range findNodes(p.root, "id", id) {
		return strings.Join(strings.Fields(readText(n)), " ")
	}
	return ""
}

// expect fails unless the element with an id contains some texts.
func (p consolePage) expect(id string, texts ...string) consolePage {
	p.t.Helper()
	for _, text := range texts {
		if !strings.Contains(p.text(id), text) {
			p.t.Errorf("#%s lacks %q: %.1500s", id, text, p.text("main"))
		}
	}
	return p
}

// follow opens the first link with some text.
func (p consolePage) follow(text string) consolePage {
	p.t.Helper()
	return p.read(http.Get(p.findLink(text)))
}

func (p consolePage) findLink(text string) string {
	p.t.Helper()
	for n := range p.root.Descendants() {
		if n.Data == "a" && readText(n) == text {
			return p.base + strings.TrimPrefix(findAttribute(n, "href"), "/console/")
		}
	}
	p.t.Fatalf("the page has no link %q: %s", text, p.text("main"))
	return ""
}

func findNodes(root *html.Node, key, value string) (found []*html.Node) {
	for n := range root.Descendants() {
		if slices.Contains(n.Attr, html.Attribute{Key: key, Val: value}) {
			found = append(found, n)
		}
	}
	return found
}

func findAttribute(n *html.Node, key string) string {
	for _, a := range n.Attr {
		if a.Key == key {
			return a.Val
		}
	}
	return ""
}

func readText(root *html.Node) string {
	var text strings.Builder
	for n := range root.Descendants() {
		if n.Type == html.TextNode {
			text.WriteString(n.Data)
		}
	}
	return text.String()
}
