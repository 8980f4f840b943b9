package console

import (
	"regexp"
	"strings"
)

// This file has the one syntax of all searches.

// searchExpression is the regular expression of a text as people write it. A text in quotation marks must match exactly. Any other
// is found in any letter case, and anywhere unless it has a *, which stands for any characters.
func searchExpression(text string) string {
	if len(text) > 2 && text[0] == '"' && text[len(text)-1] == '"' {
		return "^" + regexp.QuoteMeta(text[1:len(text)-1]) + "$"
	}
	flags := ""
	if strings.ToLower(text) != strings.ToUpper(text) { // the nodes search faster without it
		flags = "(?i)"
	}
	parts := strings.Split(text, "*")
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	switch {
	case len(parts) == 1:
		return flags + parts[0]
	case parts[len(parts)-1] == "":
		return flags + "^" + strings.Join(parts[:len(parts)-1], ".*")
	}
	return flags + "^" + strings.Join(parts, ".*") + "$"
}

// compileSearch is searchExpression for the lists that the console filters itself.
func compileSearch(text string) *regexp.Regexp {
	expression, err := regexp.Compile(searchExpression(strings.ToValidUTF8(text, "\uFFFD")))
	if err != nil { // the text is too long for an expression
		return matchesNothing
	}
	return expression
}

var (
	matchesNothing = regexp.MustCompile(`$.^`)
	searchTerm     = regexp.MustCompile(`"[^"]+"|\S+`)
)

// compileTerms returns an expression for each word, and for each text in quotation marks.
func compileTerms(text string) (terms []*regexp.Regexp) {
	for _, term := range searchTerm.FindAllString(text, -1) {
		terms = append(terms, compileSearch(term))
	}
	return terms
}
