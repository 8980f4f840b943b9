package output

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// yamlRow writes one row as an item of a list.
func (t *Table) yamlRow(cells []any) error {
	row := &yaml.Node{Kind: yaml.MappingNode}
	for i, c := range cells {
		value, err := yamlValue(c)
		if err != nil {
			return err
		}
		row.Content = append(row.Content, yamlString(t.columns[i]), value)
	}
	return writeYAML(t.w, &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{row}})
}

// yamlValue converts a cell to a node that takes one line and has the same value as the cell's JSON.
func yamlValue(v any) (*yaml.Node, error) {
	switch x := v.(type) {
	case string:
		return yamlString(x), nil
	case []byte:
		if utf8.Valid(x) {
			return yamlString(string(x)), nil
		}
	case map[string]string:
		m := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		for _, k := range slices.Sorted(maps.Keys(x)) {
			m.Content = append(m.Content, yamlString(k), yamlString(x[k]))
		}
		return m, nil
	case time.Time:
		return yamlString(x.UTC().Format(time.RFC3339)), nil
	}
	b, err := jsonValue(v)
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(b, &document); err != nil {
		return nil, fmt.Errorf("encoding %T: %w", v, err)
	}
	return document.Content[0], nil
}

// yamlString returns the node of a string. As in JSON, invalid bytes become U+FFFD.
func yamlString(s string) *yaml.Node {
	if isSimpleWord(s) {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: s}
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Value: string([]rune(s)), Style: yaml.DoubleQuotedStyle}
}

// isSimpleWord reports whether every parser of YAML 1.1 or 1.2 reads s as a string without quotes.
// The library would leave more strings unquoted, and would write line breaks and invisible characters as they are.
func isSimpleWord(s string) bool {
	for i, r := range s {
		letter := r >= 'A' && r <= 'Z' || r >= 'a' && r <= 'z' || r == '/'
		if !letter && (i == 0 || !strings.ContainsRune("0123456789_.@()-", r)) {
			return false
		}
	}
	return !slices.Contains([]string{"", "true", "false", "yes", "no", "on", "off", "null", "y", "n"}, strings.ToLower(s))
}

// yamlMapping returns a mapping with one key.
func yamlMapping(key string, value *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{yamlString(key), value}}
}

// writeYAML encodes a node. The library does not escape characters such as U+202E, which change how a terminal
// displays text. They occur only inside double quotes, where an escape sequence has the same value.
func writeYAML(w io.Writer, node *yaml.Node) error {
	var encoded, escaped bytes.Buffer
	e := yaml.NewEncoder(&encoded)
	e.SetIndent(2)
	if err := e.Encode(node); err != nil {
		return fmt.Errorf("encoding YAML: %w", err)
	}
	if err := e.Close(); err != nil {
		return fmt.Errorf("encoding YAML: %w", err)
	}
	for _, r := range encoded.String() {
		switch {
		case r == '\n' || !unsafeRune(r):
			escaped.WriteRune(r)
		case r < 0x10000:
			fmt.Fprintf(&escaped, `\u%04x`, r)
		default:
			fmt.Fprintf(&escaped, `\U%08x`, r)
		}
	}
	_, err := escaped.WriteTo(w)
	return err
}

// Pair is a name and its value in an Object.
type Pair struct{ Name, Value string }

// Object writes pairs as an object under one key: one line of JSON, or a block of YAML.
func Object(w io.Writer, format Format, key string, pairs ...Pair) error {
	if format == YAML {
		m := &yaml.Node{Kind: yaml.MappingNode}
		for _, p := range pairs {
			m.Content = append(m.Content, yamlString(p.Name), yamlString(p.Value))
		}
		return writeYAML(w, yamlMapping(key, m))
	}
	members := make([]string, len(pairs))
	for i, p := range pairs {
		members[i] = fmt.Sprintf("%s:%s", mustString(p.Name), mustString(p.Value))
	}
	_, err := fmt.Fprintf(w, "{%s:{%s}}\n", mustString(key), strings.Join(members, ","))
	return err
}
