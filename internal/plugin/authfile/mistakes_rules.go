package authfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file finds the likely mistakes in rules that do not depend on their notation. It serves ACL files, imports,
// manifests and commands alike.

// AddRuleMistakes appends the likely mistakes in each rule, and in their combination, to the Mistakes of the lines.
func AddRuleMistakes(lines []ACLLine) {
	for i := range lines {
		l := &lines[i]
		l.Mistakes = append(l.Mistakes, l.FindRuleMistakes()...)
	}
	AddOverrideMistakes(lines)
}

// FindRuleMistakes returns the likely mistakes in one rule.
func (l *ACLLine) FindRuleMistakes() []string {
	mistakes := []string{describeAccessWordMistake(l.Filter), describeRuleFilterMistake(l.Filter), human.DescribeNameMistake(l.User)}
	if l.Deny && !l.Read && topic.IsShared(topic.ExpandQueue(l.Filter)) {
		mistakes = append(mistakes,
			fmt.Sprintf("denying only writing on %.100q has no effect, because clients publish to the topic without the group's prefix", l.Filter))
	}
	if l.Deny && l.Read && l.Write && l.User == "" && l.Filter == "#" {
		mistakes = append(mistakes, "this rule denies all topics to all clients, including those with a user name, and no other rule can allow them; "+
			"a topic that no rule allows is closed without it")
	}
	return slices.DeleteFunc(mistakes, func(text string) bool { return text == "" })
}

// describeAccessWordMistake describes a word such as deny that has slipped into a filter. It returns "" if there is none.
func describeAccessWordMistake(filter string) string {
	if !strings.ContainsAny(filter, blanks) {
		return ""
	}
	first, _ := cutWord(filter)
	last := strings.ToLower(filter[strings.LastIndexAny(filter, blanks)+1:])
	for _, word := range []string{first, last} {
		if isAccessWord(word) {
			return fmt.Sprintf("the word %q is part of the topic filter %.100q; a rule has only one access, which precedes the filter in an ACL file",
				word, filter)
		}
	}
	return ""
}

// AddOverrideMistakes marks the allowing rules that have no effect, because deny rules forbid all that they allow.
func AddOverrideMistakes(lines []ACLLine) {
	var denials []ACLLine
	for _, l := range lines {
		if l.Deny {
			denials = append(denials, l)
		}
	}
	if len(denials) == 0 {
		return
	}
	all := newRules(denials)
	for i, found := 0, 0; i < len(lines) && found < MaxWarnings; i++ { // each one found is compared with all deny rules
		l := &lines[i]
		if l.Deny {
			continue
		}
		if read, write := all.findOverrides(l); read == l.Read && write == l.Write {
			found++
			l.Mistakes = append(l.Mistakes, describeOverride(l, denials))
		}
	}
}

// findOverrides reports which of the operations that l allows are denied for all its topics.
func (r *rules) findOverrides(l *ACLLine) (read, write bool) {
	client, filter := l.describeTypicalUse()
	return l.Read && r.DeniesRead(client, "", filter), l.Write && r.DeniesWrite(client, filter)
}

// describeTypicalUse returns a client to which the line applies, and the line's filter for that client. The unknown
// names of the client are the placeholders themselves, which only the same placeholder or a wildcard matches.
func (l *ACLLine) describeTypicalUse() (c *hook.Client, filter string) {
	c = &hook.Client{ID: message.SessionID{Mountpoint: "%m", ClientID: "%c"}, Username: cmp.Or(l.User, "%u"), HasUsername: true}
	if l.IsPattern {
		return c, strings.ReplaceAll(l.Filter, "%u", c.Username)
	}
	return c, l.Filter
}

// describeOverride names the first of the denials that matches all topics of l. There must be one.
func describeOverride(l *ACLLine, denials []ACLLine) string {
	client, _ := l.describeTypicalUse()
	i := slices.IndexFunc(denials, func(d ACLLine) bool {
		if d.User != "" && d.User != client.Username {
			return false
		}
		read, write := newRules([]ACLLine{d}).findOverrides(l)
		return read || write
	})
	denied := denials[i].Filter
	text := fmt.Sprintf("the rule on %.100q has no effect, because the deny rule on %.100q overrides it", l.Filter, denied)
	if strings.HasPrefix(l.Filter, "$") && !strings.HasPrefix(denied, "$") {
		text += "; unlike in mosquitto, # and + in a rule also match a first level that begins with $"
	}
	return text
}
