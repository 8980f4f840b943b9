package manifest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Source is the kind of place that has a secret.
type Source string

// The values of Source, as a file spells them.
const (
	FromEnv  Source = "env"
	FromFile Source = "file"
)

// Reference stands for a secret that is not in the manifest. It is written as {env: NAME} or {file: NAME}.
type Reference struct {
	Source Source
	Name   string
}

// SecretReader returns the secret that a reference stands for.
type SecretReader func(Reference) (string, error)

func parseReference(n *yaml.Node) (r Reference, ok bool) {
	if n.Kind != yaml.MappingNode || len(n.Content) != 2 {
		return r, false
	}
	r = Reference{Source: Source(n.Content[0].Value), Name: resolveAlias(n.Content[1]).Value}
	return r, r.Name != "" && (r.Source == FromEnv || r.Source == FromFile)
}

// resolve refuses an empty secret, because a variable that a pipeline lacks must not remove a password.
func (r Reference) resolve(read SecretReader) (string, error) {
	secret, err := read(r)
	switch {
	case err != nil:
		return "", err
	case secret == "":
		return "", fmt.Errorf("{%s: %.200q} is empty or not set", r.Source, r.Name)
	case !utf8.ValidString(secret) || strings.Contains(secret, "\x00"):
		return "", fmt.Errorf("{%s: %.200q} is not UTF-8 text", r.Source, r.Name)
	}
	return secret, nil
}

func hashKeys(keys []APIKey) error {
	for i, k := range keys {
		if k.Secret == "" {
			continue
		}
		if k.SHA256 != "" {
			return &Error{Line: k.Line, Message: "an API key has either key or sha256, not both"}
		}
		hash := sha256.Sum256([]byte(k.Secret))
		keys[i].SHA256, keys[i].Secret = hex.EncodeToString(hash[:]), ""
	}
	return nil
}

// referenceKey spares most large files the parser, which needs many times their size in memory.
var referenceKey = regexp.MustCompile(`\b(env|file)\\?["']?\s*:`)

// Resolve returns a file with the secrets in place of its references. Each entry stays in its line, so the errors of a broker
// apply to the original. A file without references is returned as it is, even if it is invalid. Every error is an *Error.
func Resolve(data []byte, read SecretReader) ([]byte, error) {
	if !referenceKey.Match(textfile.Decode(data)) {
		return data, nil
	}
	hasReferences := false
	m, err := parse(data, func(r Reference) (string, error) {
		hasReferences = true
		return read(r)
	})
	switch {
	case !hasReferences:
		return data, nil
	case err != nil:
		return nil, err
	}
	return m.MarshalInLines(), nil
}

// piece is JSON text that belongs into a line.
type piece struct {
	line int
	text string
}

// MarshalInLines writes each entry at the line number in its Line field. It uses JSON, which allows line breaks between entries.
func (m *Manifest) MarshalInLines() []byte {
	sections := [][]piece{
		encodeList("users", m.Users), encodeList("rules", m.Rules), encodeList("bans", m.Bans), encodeList("api_keys", m.APIKeys),
		encodeList("groups", m.Groups), encodeList("sinks", m.Sinks), encodeSettings(m.Settings),
	}
	if m.Owner != "" {
		sections = append(sections, []piece{{text: `"owner":` + encodeJSON(newString(m.Owner))}})
	}
	sections = slices.DeleteFunc(sections, func(s []piece) bool { return s == nil })
	slices.SortStableFunc(sections, func(a, b []piece) int { return a[0].line - b[0].line })
	var out []byte
	line := 1
	for i, p := range enclose("{", slices.Concat(sections...), "}") {
		if i > 0 {
			out = append(out, ',')
		}
		for ; line < p.line; line++ {
			out = append(out, '\n')
		}
		out = append(out, p.text...)
	}
	return out
}

// enclose adds text before the first piece and after the last.
func enclose(before string, pieces []piece, after string) []piece {
	if len(pieces) == 0 {
		pieces = []piece{{}}
	}
	pieces[0].text = before + pieces[0].text
	pieces[len(pieces)-1].text += after
	return pieces
}

func encodeList[T any, P entry[T]](section string, entries []T) (pieces []piece) {
	if entries == nil {
		return nil
	}
	for i := range entries {
		line, fields := P(&entries[i]).fields()
		pieces = append(pieces, piece{*line, encodeJSON(newMapping(fields))})
	}
	return enclose(`"`+section+`":[`, pieces, "]")
}

func encodeSettings(settings []Setting) (pieces []piece) {
	if settings == nil {
		return nil
	}
	for _, s := range settings {
		pieces = append(pieces, piece{s.Line, encodeJSON(newString(s.Key)) + ":" + encodeJSON(s.newValue())})
	}
	return enclose(`"settings":{`, pieces, "}")
}

// encodeJSON encodes a mapping or a scalar. All scalars become strings, as they are for the parser.
func encodeJSON(n *yaml.Node) string {
	if n.Kind == yaml.ScalarNode {
		text, _ := json.Marshal(n.Value) // a string cannot fail
		return string(text)
	}
	var pairs []string
	for pair := range slices.Chunk(n.Content, 2) {
		pairs = append(pairs, encodeJSON(pair[0])+":"+encodeJSON(pair[1]))
	}
	return "{" + strings.Join(pairs, ",") + "}"
}
