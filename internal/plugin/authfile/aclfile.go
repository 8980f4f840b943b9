package authfile

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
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
	// Deny says that the line forbids the operations that Read and Write name.
	Deny bool
	// IsPattern reports whether the levels %u, %c and %m of the filter are substituted.
	IsPattern bool
	// Mistakes are the reasons why the line may not have the intended effect.
	Mistakes []string
	// Difference describes what the line would do in mosquitto, if that is something else. The line may well be intended.
	Difference string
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
		r.byUser[a] = map[string]*node{}
	}
	for _, l := range lines {
		read, write := accessRead, accessWrite
		if l.Deny {
			read, write, r.hasDenials = accessDenyRead, accessDenyWrite, true
		}
		if l.Read {
			r.ensureTree(read, l.User).add(l.Filter, l.IsPattern)
		}
		if l.Read && topic.HasQueuePrefix(l.Filter) {
			r.ensureTree(read, l.User).add(topic.ExpandQueue(l.Filter), l.IsPattern)
		}
		if l.Write {
			r.ensureTree(write, l.User).add(l.Filter, l.IsPattern)
		}
	}
	return r
}

// ParseACL parses an ACL file: comments, blank lines, "topic [read|write|readwrite|deny] FILTER",
// "user NAME" and "pattern [read|write|readwrite|deny] FILTER". Blanks and tabs separate the parts and
// are ignored at the ends; names and filters may contain them. Topic lines before the first user
// line apply to all clients, later ones to the user of the last user line. Pattern lines always
// apply to all clients.
//
// With "deny" in front, a topic or pattern line forbids what it would otherwise allow. The word comes first because
// older versions then refuse the file. They would take an unknown word after "topic" for a part of the filter.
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
		if keyword, rest := cutWord(line); keyword == "user" {
			if rest == "" {
				return fail("expected user NAME")
			}
			user = cutComment(rest)
			return nil
		}
		l, err := parseRuleLine(line, user)
		if err != nil {
			return fail(err.Error())
		}
		l.Number = n
		lines = append(lines, l)
		return nil
	})
	addDifferences(lines)
	AddRuleMistakes(lines)
	return lines, err
}

// parseRuleLine parses a topic or pattern line. user is that of the last user line.
func parseRuleLine(line, user string) (ACLLine, error) {
	keyword, rest := cutWord(line)
	hasDenyPrefix := keyword == "deny"
	if hasDenyPrefix {
		keyword, rest = cutWord(rest)
	}
	switch isRule := keyword == "topic" || keyword == "pattern"; {
	case !isRule && strings.ContainsFunc(keyword, isUnprintable):
		r, _ := utf8.DecodeRuneInString(keyword[strings.IndexFunc(keyword, isUnprintable):])
		return ACLLine{}, fmt.Errorf("the line has the invisible character %U; separate the words with ordinary spaces", r)
	case !isRule && hasDenyPrefix:
		return ACLLine{}, errors.New("expected topic or pattern after deny, as in: deny topic write FILTER")
	case !isRule:
		return ACLLine{}, errors.New("expected a line that starts with topic, user or pattern")
	}
	l := parseRule(rest)
	l.Deny = l.Deny || hasDenyPrefix
	if l.IsPattern = keyword == "pattern"; !l.IsPattern {
		l.User = user
	}
	err := CheckFilter(l.Filter)
	switch isAccessOnly := isAccessWord(rest); {
	case isAccessOnly && (hasDenyPrefix || strings.HasSuffix(line, " ")): // a template without its value
		err = errors.New("expected a topic filter")
	case err == nil && l.Deny && l.IsPattern:
		err = CheckDenyPattern(l.Filter)
	}
	if err != nil {
		return ACLLine{}, fmt.Errorf("%s: %w", keyword, err)
	}
	l.Mistakes = l.findSyntaxMistakes(user, rest)
	return l, nil
}

func isUnprintable(r rune) bool { return !unicode.IsPrint(r) }

// ensureTree returns the tree for the lines of a user or, for "", of all clients. It creates the tree if necessary.
func (r *rules) ensureTree(a access, user string) *node {
	if user == "" {
		return ensureChild(&r.all[a])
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

// isAccessWord reports whether a word can be the access of a line.
func isAccessWord(word string) bool {
	return word == "read" || word == "write" || word == "readwrite" || word == "deny"
}

// parseRule parses "[read|write|readwrite|deny] FILTER". It does not check the filter.
func parseRule(s string) ACLLine {
	word, rest := cutWord(s)
	if rest == "" || !isAccessWord(word) {
		word, rest = "readwrite", s
	}
	return ACLLine{Filter: cutComment(rest), Read: word != "write", Write: word != "read", Deny: word == "deny"}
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
