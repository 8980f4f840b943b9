package human

import (
	"fmt"
	"strings"
	"unicode"
)

// Number is the type of a count.
type Number interface {
	~int | ~int64 | ~uint32 | ~uint64
}

// Noun returns the form of a regular noun that follows n.
func Noun[N Number](n N, noun string) string { return choose(n, noun, noun+"s") }

// Count returns n followed by a regular noun, such as "1 job" or "2 jobs".
func Count[N Number](n N, noun string) string { return CountAs(n, noun, noun+"s") }

// CountAs is Count for words whose plural is not made by appending an s.
func CountAs[N Number](n N, one, many string) string {
	return fmt.Sprintf("%d %s", n, choose(n, one, many))
}

func choose[N Number](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// plainInShell are the characters that a shell leaves as they are.
const plainInShell = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789@%+=:,./_-"

// ShellQuote returns a text as one word for a POSIX shell.
func ShellQuote(s string) string {
	if s != "" && strings.Trim(s, plainInShell) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// EditDistance returns the edit distance between a and b: the number of bytes to insert, delete or replace. Swapping two
// adjacent bytes counts as one edit.
func EditDistance(a, b string) int {
	before := make([]int, len(b)+1)
	prev := make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row := make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(prev[j]+1, row[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, prev = prev, row
	}
	return prev[len(b)]
}

// DescribeNameMistake describes a character in a name or topic that its author probably cannot see. It returns "" if there is none.
func DescribeNameMistake(name string) string {
	for _, r := range name {
		if r > unicode.MaxASCII && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r)) {
			return fmt.Sprintf("%.100q contains the invisible character %U, which clients must send too", name, r)
		}
	}
	if strings.TrimSpace(name) != name {
		return fmt.Sprintf("%.100q begins or ends with a space, which clients must send too", name)
	}
	return ""
}

// DescribeFilterMistake describes a likely mistake in any topic filter that an operator stores. It returns "" if there is none.
func DescribeFilterMistake(filter string) string {
	if strings.Contains(filter, ",") {
		return fmt.Sprintf("the comma in %.100q is literal text; a topic filter is not a list", filter)
	}
	if strings.ContainsFunc(filter, unicode.IsControl) {
		return fmt.Sprintf("%.100q contains a control character, which clients must send too", filter)
	}
	if strings.Contains(filter, "*") {
		return fmt.Sprintf("the * in %.100q is literal text; the wildcards are + for one level and # for all remaining levels", filter)
	}
	if len(filter) > 1 && strings.ContainsAny(filter[:1], `"'`) && filter[0] == filter[len(filter)-1] {
		return "the quotes are part of the topic filter"
	}
	return DescribeNameMistake(filter)
}
