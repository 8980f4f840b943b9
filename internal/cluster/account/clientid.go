package account

import "strings"

// IDPattern describes client ids. An asterisk stands for any text, and every other character for itself. The empty pattern
// matches all ids.
type IDPattern string

// NewIDPattern returns the pattern for a text. All ways to match every id give the empty pattern.
func NewIDPattern(text string) IDPattern {
	if strings.Trim(text, "*") == "" {
		return ""
	}
	return IDPattern(text)
}

// Matches reports whether the pattern matches the whole id.
func (p IDPattern) Matches(id string) bool {
	return p == "" || matchParts(strings.Split(string(p), "*"), id)
}

// CommonIDPattern is an IDPattern for all users, in which %u stands for the user name.
type CommonIDPattern string

// Matches reports whether a user may use the id. An asterisk in the name is no wildcard, and without a name %u matches nothing.
func (p CommonIDPattern) Matches(id, user string) bool {
	const placeholder = "%u"
	if user == "" && strings.Contains(string(p), placeholder) {
		return false
	}
	parts := strings.Split(string(p), "*")
	for i, part := range parts {
		parts[i] = strings.ReplaceAll(part, placeholder, user)
	}
	return p == "" || matchParts(parts, id)
}

// matchParts reports whether id consists of the parts, with any text between them.
func matchParts(parts []string, id string) bool {
	last := len(parts) - 1
	if last == 0 {
		return id == parts[0]
	}
	id, found := strings.CutPrefix(id, parts[0])
	for i := 1; found && i < last; i++ {
		_, id, found = strings.Cut(id, parts[i])
	}
	return found && strings.HasSuffix(id, parts[last])
}
