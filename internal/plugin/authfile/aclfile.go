package authfile

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// ACLLine is a topic or pattern line of an ACL file.
type ACLLine struct {
	// Number counts from 1.
	Number int
	// User is empty if the line applies to all clients.
	User        string
	Filter      string
	Read, Write bool
	// Deny excludes Read and Write.
	Deny bool
	// IsPattern reports whether the levels %u, %c and %m of the filter are substituted.
	IsPattern bool
	// Doubts are the reasons why the line may not have the intended effect.
	Doubts []string
}

// parseRules parses an ACL file and prepares its lines for matching.
func parseRules(path string, data []byte) (*rules, error) {
	lines, err := ParseACL(path, data)
	if err != nil {
		return nil, err
	}
	return newRules(lines), nil
}

// newRules prepares lines for matching.
func newRules(lines []ACLLine) *rules {
	r := &rules{lines: lines}
	for a := range numAccess {
		r.all[a] = &node{}
		r.byUser[a] = map[string]*node{}
	}
	for _, l := range lines {
		if l.Read {
			r.tree(accessRead, l.User, l.User != "").add(l.Filter, l.IsPattern)
		}
		if l.Read && topic.HasQueuePrefix(l.Filter) {
			r.tree(accessRead, l.User, l.User != "").add(topic.ExpandQueue(l.Filter), l.IsPattern)
		}
		if l.Deny {
			r.tree(accessDeny, l.User, l.User != "").add(l.Filter, l.IsPattern)
			r.tree(accessDeny, l.User, l.User != "").add(topic.ExpandQueue(l.Filter), l.IsPattern)
			r.deniesAll = r.deniesAll || l.User == ""
		}
		if l.Write {
			r.tree(accessWrite, l.User, l.User != "").add(l.Filter, l.IsPattern)
		}
	}
	return r
}

// ParseACL parses an ACL file: comments, blank lines, "topic [read|write|readwrite|deny] FILTER",
// "user NAME" and "pattern [read|write|readwrite|deny] FILTER". Blanks and tabs separate the parts and
// are ignored at the ends; names and filters may contain them. Topic lines before the first user
// line apply to all clients, later ones to the user of the last user line. Pattern lines always
// apply to all clients.
func ParseACL(path string, data []byte) ([]ACLLine, error) {
	var lines []ACLLine
	user := ""
	err := eachLine(data, func(n int, b []byte) error {
		if blankOrComment(b) {
			return nil
		}
		line := string(b)
		fail := func(msg string) error { return &ParseError{File: path, Line: n, Msg: msg} }
		if !utf8.ValidString(line) {
			return fail("not UTF-8")
		}
		keyword, rest := cutWord(line)
		switch keyword {
		case "user":
			if rest == "" {
				return fail("expected user NAME")
			}
			user = cutComment(rest)
			return nil
		case "topic", "pattern":
			filter, which, msg := parseRule(rest)
			if accessOf(rest) != nil && strings.HasSuffix(line, " ") { // a template without its value
				msg = "expected a topic filter"
			}
			if msg != "" {
				return fail(keyword + ": " + msg)
			}
			l := ACLLine{Number: n, Filter: filter, Read: slices.Contains(which, accessRead), Write: slices.Contains(which, accessWrite)}
			if l.IsPattern = keyword == "pattern"; !l.IsPattern {
				l.User = user
			}
			if l.Deny = slices.Contains(which, accessDeny); l.Deny && l.IsPattern {
				if err := CheckDenyPattern(filter); err != nil {
					return fail(keyword + ": " + err.Error())
				}
			}
			l.Doubts = l.findSyntaxDoubts(user, rest)
			lines = append(lines, l)
			return nil
		}
		return fail("expected a line that starts with topic, user or pattern")
	})
	addDenyDoubts(lines)
	AddRuleDoubts(lines)
	return lines, err
}

// tree returns where a line is filed.
func (r *rules) tree(a access, user string, perUser bool) *node {
	if !perUser {
		return r.all[a]
	}
	n := r.byUser[a][user]
	if n == nil {
		n = &node{}
		r.byUser[a][user] = n
	}
	return n
}

// cutWord returns the first word of a line in lower case, and the rest.
func cutWord(line string) (word, rest string) {
	line = strings.TrimSpace(line)
	if i := strings.IndexAny(line, blanks); i >= 0 {
		return strings.ToLower(line[:i]), strings.TrimSpace(line[i:])
	}
	return strings.ToLower(line), ""
}

const blanks = " \t"

// cutComment returns s without the part behind a # between blanks. Filters cannot have one there,
// and in a user name it is nearly always a comment.
func cutComment(s string) string {
	for i := 1; i+1 < len(s); i++ {
		if s[i] == '#' && strings.IndexByte(blanks, s[i-1]) >= 0 && strings.IndexByte(blanks, s[i+1]) >= 0 {
			return strings.TrimSpace(s[:i])
		}
	}
	return s
}

// accessOf returns the permissions for a word of a rule, nil for any other word.
func accessOf(word string) []access {
	switch word {
	case "read":
		return []access{accessRead}
	case "write":
		return []access{accessWrite}
	case "deny":
		return []access{accessDeny}
	case "readwrite":
		return []access{accessRead, accessWrite}
	}
	return nil
}

// parseRule parses "[read|write|readwrite|deny] FILTER". msg describes an error.
func parseRule(s string) (filter string, which []access, msg string) {
	word, rest := cutWord(s)
	which = accessOf(word)
	if rest == "" || which == nil {
		which, rest = []access{accessRead, accessWrite}, s
	}
	rest = cutComment(rest)
	return rest, which, checkFilter(rest)
}

// checkFilter returns the error of a line's filter. Unlike in a subscription, the group of a shared
// one may be a wildcard.
func checkFilter(filter string) string {
	if filter == "" {
		return "expected a topic filter"
	}
	if len(filter) > 65535 || strings.ContainsRune(filter, 0) {
		return "expected a topic filter of at most 65535 bytes, without NUL characters"
	}
	for rest, more := filter, true; more; {
		var level string
		level, rest, more = strings.Cut(rest, "/")
		switch {
		case level == "#" && more:
			return "# must be the last level"
		case len(level) > 1 && strings.ContainsAny(level, "+#"):
			return "+ and # must be a whole level"
		}
	}
	return ""
}
