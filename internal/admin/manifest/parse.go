package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/config"
)

// Error is a mistake in a file. Its message quotes no value, because a value may be a secret.
type Error struct {
	// Line counts from 1.
	Line    int
	Message string
}

// Error returns the line and the message.
func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Message) }

func errorAt(n *yaml.Node, format string, args ...any) *Error {
	return &Error{Line: n.Line, Message: fmt.Sprintf(format, args...)}
}

const sectionNames = "users, rules, bans, api_keys, groups, sinks and settings"

var ownerName = regexp.MustCompile(`^[\pL\pN._/@:-]{1,100}$`)

// Parse reads a file in UTF-8, or in UTF-16 with a byte-order mark. Every error is an *Error.
// It refuses references, because a caller of the API must not read the files or the environment of a broker.
func Parse(data []byte) (*Manifest, error) {
	return parse(data, func(Reference) (string, error) {
		return "", errors.New("only mqadmin reads secrets from files and from the environment; use it, or send the value itself")
	})
}

func parse(data []byte, read SecretReader) (*Manifest, error) {
	root, err := parseDocument(textfile.Decode(data))
	if err != nil {
		return nil, err
	}
	if text, ok := findWrapped(root); ok {
		if root, err = parseDocument([]byte(text)); err != nil {
			return nil, err
		}
	}
	if root.Kind != yaml.MappingNode || len(root.Content) == 0 {
		return nil, errorAt(root, "the file must have at least one of the sections %s", sectionNames)
	}
	m := &Manifest{}
	return m, eachPair(root, func(key, value *yaml.Node) (err error) {
		switch key.Value {
		case "owner":
			if err = (field{text: &m.Owner}).set(key, value, nil); err == nil && !ownerName.MatchString(m.Owner) {
				err = errorAt(key, "owner must have 1 to 100 letters, digits or characters of ._/@:-")
			}
		case "users":
			m.Users, err = parseList[User](key, value, read)
		case "rules":
			m.Rules, err = parseList[Rule](key, value, read)
		case "bans":
			m.Bans, err = parseList[Ban](key, value, read)
		case "api_keys":
			m.APIKeys, err = parseList[APIKey](key, value, read)
			err = cmp.Or(err, hashKeys(m.APIKeys))
		case "groups":
			m.Groups, err = parseList[Group](key, value, read)
		case "sinks":
			m.Sinks, err = parseList[Sink](key, value, read)
		case "settings":
			m.Settings, err = parseSettings(key, value, read)
		default:
			err = errorAt(key, "unknown section %.40q; the sections are %s", redact.Key(key.Value), sectionNames)
		}
		return err
	})
}

// maxMerged limits the mappings that merge keys add to one entry. A mapping may merge itself.
const maxMerged = 32

// eachPair calls fn for each key and value of a mapping, and refuses a repeated key. Mappings under the merge key <<
// supply the keys that are missing, and the first one takes precedence.
func eachPair(mapping *yaml.Node, fn func(key, value *yaml.Node) error) error {
	type place struct{ mapping, line int }
	seen := make(map[string]place, 8)
	for i, pending := 0, []*yaml.Node{mapping}; len(pending) > 0; i++ {
		current := resolveAlias(pending[0])
		if pending = pending[1:]; current.Kind != yaml.MappingNode || i > maxMerged {
			return errorAt(mapping, "the merge key << must refer to at most %d entries that consist of \"key: value\" lines", maxMerged)
		}
		for pair := range slices.Chunk(current.Content, 2) {
			key, value := resolveAlias(pair[0]), resolveAlias(pair[1])
			switch first, isSeen := seen[key.Value]; {
			case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
				pending = slices.Concat(value.Content, pending)
			case key.Tag == "!!merge":
				pending = slices.Insert(pending, 0, value)
			case isSeen && first.mapping == i:
				return errorAt(key, "the key %.40q is already in line %d", key.Value, first.line)
			case !isSeen:
				seen[key.Value] = place{i, key.Line}
				if err := fn(key, value); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func resolveAlias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// parseList refuses a section without a value. It may be the end of a truncated file, and with --prune an empty
// section deletes everything.
func parseList[T any, P entry[T]](section, list *yaml.Node, read SecretReader) ([]T, error) {
	if list.Kind != yaml.SequenceNode {
		return nil, errorAt(section, "%s must be a list whose entries begin with \"- \"; for an empty list, write \"%[1]s: []\"", section.Value)
	}
	out := make([]T, len(list.Content))
	for i, n := range list.Content {
		line, fields := P(&out[i]).fields()
		*line = n.Line
		if n = resolveAlias(n); n.Kind != yaml.MappingNode {
			return nil, errorAt(n, "an entry of %s must consist of \"key: value\" lines; the keys are %s", section.Value, listKeys(fields))
		}
		err := eachPair(n, func(key, value *yaml.Node) error {
			j := slices.IndexFunc(fields, func(f field) bool { return f.key == key.Value })
			if j < 0 {
				return errorAt(key, "unknown key %.40q in %s; the keys are %s", redact.Key(key.Value), section.Value, listKeys(fields))
			}
			return fields[j].set(key, value, read)
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

func listKeys(fields []field) string {
	keys := make([]string, len(fields))
	for i, f := range fields {
		keys[i] = f.key
	}
	return strings.Join(keys, ", ")
}

// set takes a scalar as it is written, so that the user 007 does not become the number 7.
func (f field) set(key, value *yaml.Node, read SecretReader) (err error) {
	switch reference, isReference := parseReference(value); {
	case isReference && f.isSecret:
		if *f.text, err = reference.resolve(read); err != nil {
			return errorAt(key, "%s: %v", key.Value, err)
		}
	case isReference:
		return errorAt(key, "%s is not a secret, so it cannot come from a file or from the environment", key.Value)
	case f.list != nil:
		return f.setList(key, value)
	case f.mayBeList && value.Kind == yaml.SequenceNode:
		var items []string
		err = field{list: &items}.setList(key, value)
		*f.text = strings.Join(items, ",")
	case f.mayBeKept && isKeep(value):
		*f.text = Kept
	case f.isSecret && value.Kind == yaml.MappingNode:
		return errorAt(key, "%s must be a single value, {env: VARIABLE} or {file: PATH}; if it begins with {, put it in quotes", key.Value)
	case value.Kind != yaml.ScalarNode:
		return errorAt(key, "%s must be a single value; if it begins with [ or {, put it in quotes", key.Value)
	case !strings.HasPrefix(value.ShortTag(), "!!"):
		return errorAt(key, "the value of %s begins with !; put it in quotes", key.Value)
	case value.ShortTag() == "!!null":
		return errorAt(key, "%s has no value; if the value begins with # or is the word null, put it in quotes", key.Value)
	case f.text != nil:
		*f.text = value.Value
	case f.flag != nil:
		var ok bool
		if *f.flag, ok = parseBool(value.Value); !ok {
			return errorAt(key, "%s must be true or false", key.Value)
		}
	default:
		// A duration would name another time at each apply, and the metadata stores 0 for "never".
		m, err := human.ParseMoment(value.Value)
		if *f.time = m.At; err != nil || m.At.UnixMilli() <= 0 {
			return errorAt(key, "%s must be a time after 1970, such as 2030-01-31T12:00:00Z, 2030-01-31 or \"@1896091200\"", key.Value)
		}
	}
	return err
}

// setList accepts a list of YAML, and a text whose elements commas separate.
func (f field) setList(key, value *yaml.Node) error {
	if value.Kind == yaml.ScalarNode {
		var text string
		if err := (field{text: &text}).set(key, value, nil); err != nil {
			return err
		}
		if *f.list = textfile.SplitList(text); *f.list == nil {
			return errorAt(key, "%s is empty; write [] for a list without entries", key.Value)
		}
		return nil
	}
	isNested := func(item *yaml.Node) bool { return resolveAlias(item).Kind != yaml.ScalarNode }
	if value.Kind != yaml.SequenceNode || slices.ContainsFunc(value.Content, isNested) {
		return errorAt(key, "%s must be a list of names, such as [billing, mail]", key.Value)
	}
	*f.list = make([]string, len(value.Content))
	for i, item := range value.Content {
		if err := (field{text: &(*f.list)[i]}).set(key, resolveAlias(item), nil); err != nil {
			return err
		}
	}
	return nil
}

// Bool reads the value as a boolean of YAML 1.1, such as true, yes or on.
func (s Setting) Bool() (value, ok bool) { return parseBool(s.Value) }

func parseSettings(section, mapping *yaml.Node, read SecretReader) ([]Setting, error) {
	if mapping.Kind != yaml.MappingNode {
		return nil, errorAt(section, "settings must consist of indented \"key: value\" lines; for no settings, write \"settings: {}\"")
	}
	out := []Setting{}
	err := eachPair(mapping, func(key, value *yaml.Node) error {
		s := Setting{Line: key.Line, Key: key.Value, Keep: isKeep(value)}
		if name := redact.Key(s.Key); name != s.Key {
			return errorAt(key, "%q is not the name of a setting; write \"key: value\", with a space after the colon", name)
		}
		var err error
		if !s.Keep {
			err = field{text: &s.Value, isSecret: true, mayBeList: config.IsList(s.Key)}.set(key, value, read)
		}
		out = append(out, s)
		return err
	})
	return out, err
}
