package users

import (
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// Coverage says how many topics of a filter the rules let a client read.
type Coverage uint8

// The coverages.
const (
	// Covered means that one rule allows the whole filter.
	Covered Coverage = iota
	// Wide means that the rules allow only some topics.
	Wide
	// WideForSomeUsers means that the user is unknown, and that the filter is covered for some users and wide for others.
	WideForSomeUsers
	// Uncovered means that the rules allow no topic, or that a deny rule forbids them all.
	Uncovered
)

// Forecast predicts the answers of the stored rules and an ACL file to subscriptions whose clients have not connected yet.
type Forecast struct {
	stored *ruleSet
	file   authfile.Matcher
	// anyUser has the read rules of all users as if they applied to every client.
	anyUser func() authfile.Matcher
}

// NewForecast prepares the rules. It is cheap until the first call of JudgeForAnyUser.
func NewForecast(t *account.Table, file authfile.Matcher) *Forecast {
	return &Forecast{stored: newRuleSet(t, &preparedRules{}), file: file, anyUser: sync.OnceValue(func() authfile.Matcher {
		var lines []authfile.ACLLine
		for r := range t.Rules("") {
			if r.Access.Allowed()&account.Read != 0 {
				lines = append(lines, authfile.ACLLine{Filter: r.Topic, Read: true, IsPattern: true})
			}
		}
		for _, l := range file.Lines() {
			if l.Read && !l.Deny {
				lines = append(lines, authfile.ACLLine{Filter: l.Filter, Read: true, IsPattern: l.IsPattern})
			}
		}
		return authfile.NewMatcher(lines)
	})}
}

// Judge returns the coverage of a filter for a client whose user is known.
func (f *Forecast) Judge(c *hook.Client, filter string) Coverage {
	group, inner, _ := topic.SplitShare(filter)
	switch {
	case f.stored.deniesFilter(c, filter) || f.file.DenyRules().DeniesRead(c, group, inner):
		return Uncovered
	case f.stored.allows(c, false, filter) || f.file.Allows(c, false, filter):
		return Covered
	case f.stored.AllowsSome(c, group, inner) || f.file.AllowsSome(c, group, inner):
		return Wide
	}
	return Uncovered
}

// JudgeForAnyUser is Judge for an imported session, whose user is unknown. It ignores the deny rules of single users.
func (f *Forecast) JudgeForAnyUser(id message.SessionID, filter string) Coverage {
	c := &hook.Client{ID: id}
	group, inner, _ := topic.SplitShare(filter)
	if f.Judge(c, filter) == Covered {
		return Covered
	}
	rules, isCovered, isWide := f.anyUser(), false, false
	c.HasUsername = true
	for name := range strings.SplitSeq(filter+"/\x00", "/") { // %u can match a level of the filter, or none
		c.Username = name
		isCovered = isCovered || rules.Allows(c, false, filter)
		isWide = isWide || rules.HasNarrowerLine(c, group, inner)
	}
	switch {
	case isCovered && isWide:
		return WideForSomeUsers
	case isCovered:
		return Covered
	case isWide:
		return Wide
	}
	return Uncovered
}
