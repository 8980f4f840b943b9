package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"
)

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
