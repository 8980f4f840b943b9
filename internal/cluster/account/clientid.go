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
	part, rest, hasMore := strings.Cut(string(p), "*")
	if !hasMore {
		return p == "" || id == part
	}
	id, found := strings.CutPrefix(id, part)
	for found {
		if part, rest, hasMore = strings.Cut(rest, "*"); !hasMore {
			return strings.HasSuffix(id, part)
		}
		_, id, found = strings.Cut(id, part)
	}
	return false
}
