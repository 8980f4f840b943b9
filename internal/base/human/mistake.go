package human

import (
	"fmt"
	"strings"
	"unicode"
)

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
