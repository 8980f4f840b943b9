package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// parseDocument returns the root of the only YAML document of a text.
func parseDocument(text []byte) (*yaml.Node, error) {
	if utf8.Valid(text) && json.Valid(text) {
		return parseJSON(text)
	}
	if err := cmp.Or(checkComplete(text), checkCharacters(text)); err != nil {
		return nil, err
	}
	documents, err := decodeAll(text)
	switch {
	case err != nil:
		return nil, explainSyntax(text, err)
	case len(documents) == 0:
		return nil, &Error{Line: 1, Message: "the file is empty"}
	case len(documents) > 1:
		return nil, errorAt(documents[1], "a second YAML document begins here; the file must contain only one")
	}
	return documents[0], nil
}

// checkComplete refuses an export that lacks its last line. Entries that an editor has appended may follow that line.
func checkComplete(text []byte) error {
	n, isOpen := 0, false
	for line := range bytes.Lines(text) {
		n++
		switch string(bytes.TrimSpace(line)) {
		case firstLine:
			isOpen = true
		case lastLine:
			isOpen = false
		}
	}
	if isOpen {
		return &Error{Line: n, Message: `the export is truncated: the line "` + lastLine + `" is missing; ` +
			"export the file again, or add that line if you have shortened the file on purpose"}
	}
	return nil
}

// decodeAll returns the roots of the documents that are not empty.
func decodeAll(text []byte) (roots []*yaml.Node, _ error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var document yaml.Node
		if err := d.Decode(&document); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, err
		}
		if root := document.Content[0]; root.ShortTag() != "!!null" {
			roots = append(roots, root)
		}
	}
}

// checkCharacters finds the characters that the YAML parser refuses without naming a line.
func checkCharacters(text []byte) error {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		switch {
		case !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0:
			return &Error{Line: n, Message: "the text is not valid UTF-8; save the file as UTF-8"}
		case bytes.ContainsFunc(line, func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' }):
			return &Error{Line: n, Message: "the line contains a control character"}
		}
	}
	return nil
}

// explainSyntax converts an error of the YAML parser.
func explainSyntax(text []byte, err error) *Error {
	line, problem, lines := 1, err.Error(), bytes.SplitAfter(text, []byte("\n"))
	if located, ok := errors.AsType[*yaml.LoadError](err); ok {
		line, problem = max(located.Mark.Line, 1), located.Message
		if strings.Contains(problem, "end of stream") { // the mistake is where the open quote or bracket begins
			line = cmp.Or(located.ContextMark.Line, line)
		}
	}
	isIndentation := strings.Contains(problem, "expected key") || strings.Contains(problem, "expected '-'")
	e := &Error{Line: line, Message: "invalid YAML: " + problem}
	content := bytes.TrimLeft(lines[min(line, len(lines))-1], " ")
	switch before, _, hasNoBreak := bytes.Cut(text, []byte(":\u00a0")); {
	case hasNoBreak: // the parser notices it only in a later line
		return &Error{Line: 1 + bytes.Count(before, []byte("\n")), Message: "the colon is followed by a no-break space; use an ordinary space"}
	case bytes.HasPrefix(content, []byte("\t")):
		e.Message += "; indent with spaces, not with tabs"
	case bytes.HasPrefix(content, []byte("```")):
		e.Message += "; remove the Markdown code fence"
	case strings.HasPrefix(problem, "unknown anchor"): // the parser quotes the value
		e.Message = "invalid YAML: unknown anchor; put a value that begins with * in quotes"
	case isIndentation:
		e.Message += "; check the indentation"
	case strings.Contains(problem, "cannot start any token"):
		e.Message += "; put a value that begins with % or @ in quotes"
	}
	return e
}

// parseJSON returns the tree of a valid JSON text. The YAML parser refuses some of them, such as those with \/ or with
// surrogate pairs.
func parseJSON(text []byte) (*yaml.Node, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	document := &yaml.Node{}
	open, line := []*yaml.Node{document}, 1
	for len(open) > 1 || len(document.Content) == 0 {
		start := d.InputOffset()
		token, err := d.Token()
		if err != nil {
			return nil, &Error{Line: line, Message: "invalid JSON"}
		}
		line += bytes.Count(text[start:d.InputOffset()], []byte("\n"))
		parent, n := open[len(open)-1], &yaml.Node{Kind: yaml.ScalarNode, Line: line}
		switch token {
		case json.Delim('}'), json.Delim(']'):
			open = open[:len(open)-1]
			continue
		case json.Delim('{'):
			n.Kind, open = yaml.MappingNode, append(open, n)
		case json.Delim('['):
			n.Kind, open = yaml.SequenceNode, append(open, n)
		case nil:
			n.Tag = "!!null"
		default:
			n.Tag, n.Value = "!!str", fmt.Sprint(token)
		}
		parent.Content = append(parent.Content, n)
	}
	return document.Content[0], nil
}

// findWrapped returns the file inside the JSON output of "mqadmin export" or of the REST API. A document that has a
// section of its own is not such a wrapper.
func findWrapped(root *yaml.Node) (text string, ok bool) {
	if root.Kind != yaml.MappingNode {
		return "", false
	}
	for pair := range slices.Chunk(root.Content, 2) {
		switch pair[0].Value {
		case "text", "manifest":
			text, ok = pair[1].Value, pair[1].Kind == yaml.ScalarNode
		case "users", "rules", "bans", "api_keys", "groups", "sinks", "settings":
			return "", false
		}
	}
	return text, ok
}
