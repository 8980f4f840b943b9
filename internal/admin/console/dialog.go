package console

import (
	"fmt"
	"html/template"
)

// This file has the frame of the dialog in which a page asks before an action. A template puts a form between openDialog and the end tag:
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
