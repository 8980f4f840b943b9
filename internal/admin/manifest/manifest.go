// Package manifest reads and writes the YAML file of "mqadmin export" and "mqadmin apply". It checks the structure of
// the file, and records the line of each entry. Package provision checks the values.
package manifest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
)

// Manifest is the content of a file. A section that the file does not have is nil, and an empty one is not.
type Manifest struct {
	// Owner is the team or tool to which the entries belong, or empty.
	Owner    string
	Users    []User
	Rules    []Rule
	Bans     []Ban
	APIKeys  []APIKey
	Settings []Setting
	Groups   []Group
	Sinks    []Sink
}

// User is an entry of the section users.
type User struct {
	Line               int
	Name, PasswordHash string
	// ClientID is the pattern of the allowed client ids.
	ClientID string
	// The quotas are empty for the default.
	MaxConnections, MaxSessions, MaxMessageRate string
}

// Rule is an entry of the section rules.
type Rule struct {
	Line          int
	User          string
	AllClients    bool
	Topic, Access string
}

// Ban is an entry of the section bans.
type Ban struct {
	Line                    int
	ClientID, User, Address string
	Mountpoint, Reason      string
	ExpiresAt               time.Time
}

// APIKey is an entry of the section api_keys.
type APIKey struct {
	Line int
	// SHA256 is the hash of the secret, in hexadecimal.
	SHA256         string
	Name           string
	Scope, Role    string
	Groups, Topics []string
	ExpiresAt      time.Time
	// Secret is the key itself. Parse replaces it with its hash.
	Secret string
}

// Group is an entry of the section groups.
type Group struct {
	Line                    int
	Name, Topic, Mountpoint string
	Settings                groupspec.Text
}

// Sink is an entry of the section sinks. A secret of its target may be Kept.
type Sink struct {
	Group
	Target sinkspec.Text
}

// Kept stands for the secret that the cluster has. It is written as {keep: true}, and is no valid value of a sink.
const Kept = "\x00keep"

// Setting is an entry of the section settings.
type Setting struct {
	Line       int
	Key, Value string
	// Keep stands for the value that the cluster has. It is written as {keep: true}.
	Keep bool
}

func (s Setting) newValue() *yaml.Node {
	if s.Keep {
		return newKeep()
	}
	return newString(s.Value)
}

// field connects a key of an entry to its value. Exactly one of the pointers is set.
type field struct {
	key  string
	text *string
	list *[]string
	flag *bool
	time *time.Time
	// mayBeKept allows a text to be Kept.
	mayBeKept bool
	// isSecret allows a text to be a Reference.
	isSecret bool
	// mayBeList: commas separate the elements of text, so the file may have a list instead.
	mayBeList bool
}

// entry is a pointer to an element of a list section. fields returns its line and its fields, in the order of the file.
type entry[T any] interface {
	*T
	fields() (line *int, _ []field)
}

func (u *User) fields() (*int, []field) {
	return &u.Line, []field{
		{key: "name", text: &u.Name},
		{key: "password_hash", text: &u.PasswordHash, isSecret: true},
		{key: "client_id", text: &u.ClientID},
		{key: "max_connections", text: &u.MaxConnections},
		{key: "max_sessions", text: &u.MaxSessions},
		{key: "max_message_rate", text: &u.MaxMessageRate},
	}
}

func (r *Rule) fields() (*int, []field) {
	return &r.Line, []field{
		{key: "user", text: &r.User}, {key: "all_clients", flag: &r.AllClients}, {key: "topic", text: &r.Topic}, {key: "access", text: &r.Access},
	}
}

func (b *Ban) fields() (*int, []field) {
	return &b.Line, []field{
		{key: "client_id", text: &b.ClientID},
		{key: "user", text: &b.User},
		{key: "address", text: &b.Address},
		{key: "mountpoint", text: &b.Mountpoint},
		{key: "reason", text: &b.Reason},
		{key: "expires_at", time: &b.ExpiresAt},
	}
}

func (k *APIKey) fields() (*int, []field) {
	return &k.Line, []field{
		{key: "sha256", text: &k.SHA256, isSecret: true},
		{key: "key", text: &k.Secret, isSecret: true},
		{key: "name", text: &k.Name},
		{key: "scope", text: &k.Scope},
		{key: "role", text: &k.Role},
		{key: "groups", list: &k.Groups},
		{key: "topics", list: &k.Topics},
		{key: "expires_at", time: &k.ExpiresAt},
	}
}

func (g *Group) fields() (*int, []field) {
	fields := []field{{key: "name", text: &g.Name}, {key: "topic", text: &g.Topic}, {key: "mountpoint", text: &g.Mountpoint}}
	for _, f := range g.Settings.Fields() {
		fields = append(fields, field{key: f.Key, text: f.Value})
	}
	return &g.Line, fields
}

func (s *Sink) fields() (*int, []field) {
	var target []field
	for _, f := range s.Target.Fields() {
		target = append(target, field{key: f.Key, text: f.Value, mayBeKept: f.IsSecret, isSecret: f.IsSecret, mayBeList: f.Value == &s.Target.Skip})
	}
	line, group := s.Group.fields()
	return line, slices.Insert(group, len(group)-len(s.Settings.Fields()), target...)
}

// Most beginnings of a YAML file are valid files, so the first line of an export announces its last line. Both are
// comments, which other programs and older versions ignore.
const (
	firstLine = `# mqadmin export. The file is incomplete without the line "end of export".`
	lastLine  = "# end of export"
)

const keepKey = "keep"

// entriesPerEncoder limits the memory of the YAML encoder, which keeps about 2 KB for each entry that it has written.
const entriesPerEncoder = 1000

// Marshal returns the file with all sections, in the order of the entries.
func (m *Manifest) Marshal() (string, error) {
	w := &writer{}
	w.out.WriteString(firstLine + "\n")
	if m.Owner != "" {
		w.encode(newMapping([]field{{key: "owner", text: &m.Owner}}))
	}
	writeList(w, "users", m.Users)
	writeList(w, "rules", m.Rules)
	writeList(w, "bans", m.Bans)
	writeList(w, "api_keys", m.APIKeys)
	writeList(w, "groups", m.Groups)
	writeList(w, "sinks", m.Sinks)
	settings := &yaml.Node{Kind: yaml.MappingNode}
	for _, s := range m.Settings {
		settings.Content = append(settings.Content, newString(s.Key), s.newValue())
	}
	w.encode(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{newString("settings"), settings}})
	w.out.WriteString(lastLine + "\n")
	return w.out.String(), w.err
}

// writer appends pieces of YAML to a file, and keeps the first error.
type writer struct {
	out bytes.Buffer
	err error
}

func (w *writer) encode(n *yaml.Node) {
	e := yaml.NewEncoder(&w.out)
	e.SetIndent(2)
	if w.err == nil {
		w.err = e.Encode(n)
	}
	if w.err == nil {
		w.err = e.Close()
	}
}

func writeList[T any, P entry[T]](w *writer, section string, entries []T) {
	if len(entries) == 0 {
		fmt.Fprintf(&w.out, "%s: []\n", section)
		return
	}
	fmt.Fprintf(&w.out, "%s:\n", section)
	for part := range slices.Chunk(entries, entriesPerEncoder) {
		list := &yaml.Node{Kind: yaml.SequenceNode}
		for i := range part {
			_, fields := P(&part[i]).fields()
			list.Content = append(list.Content, newMapping(fields))
		}
		w.encode(list)
	}
}

// newMapping returns an entry without its empty fields.
func newMapping(fields []field) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for _, f := range fields {
		var value *yaml.Node
		switch {
		case f.mayBeKept && *f.text == Kept:
			value = newKeep()
		case f.text != nil && *f.text != "":
			value = newString(*f.text)
		case f.list != nil && len(*f.list) > 0:
			value = &yaml.Node{Kind: yaml.SequenceNode}
			for _, item := range *f.list {
				value.Content = append(value.Content, newString(item))
			}
		case f.flag != nil && *f.flag:
			value = &yaml.Node{Kind: yaml.ScalarNode, Value: "true"}
		case f.time != nil && !f.time.IsZero():
			value = &yaml.Node{Kind: yaml.ScalarNode, Value: f.time.UTC().Format(time.RFC3339Nano)}
		default:
			continue
		}
		n.Content = append(n.Content, newString(f.key), value)
	}
	return n
}

// newKeep returns the value {keep: true}.
func newKeep() *yaml.Node {
	n := newMapping([]field{{key: keepKey, flag: new(true)}})
	n.Style = yaml.FlowStyle
	return n
}

// isKeep reports whether a value is {keep: true}.
func isKeep(n *yaml.Node) bool {
	if n.Kind != yaml.MappingNode || len(n.Content) != 2 || n.Content[0].Value != keepKey {
		return false
	}
	keep, _ := parseBool(n.Content[1].Value)
	return keep
}

// newString returns a text that every YAML parser reads as this string.
func newString(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	_, isBoolInYAML11 := parseBool(s)
	if isBoolInYAML11 || s == "<<" || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}

// parseBool accepts the words of YAML 1.1, which many tools still write.
func parseBool(s string) (value, ok bool) {
	switch strings.ToLower(s) {
	case "true", "yes", "y", "on":
		return true, true
	case "false", "no", "n", "off":
		return false, true
	}
	return false, false
}
