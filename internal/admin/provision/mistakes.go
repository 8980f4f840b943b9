package provision

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// mistakes collects warnings about lines that are valid, but may not have the intended effect.
type mistakes struct{ authfile.Warnings }

func (d *mistakes) addUser(file string, line int, name, hash string) {
	d.Add(file, line, human.DescribeNameMistake(name))
	if authfile.IsHashShort(hash) {
		d.Add(file, line, "the password hash is shorter than usual; the file may be truncated")
	}
}

func (d *mistakes) addACLLines(lines []authfile.ACLLine) {
	for i, l := range lines {
		if !l.IsPattern && l.User == "" && (i == 0 || lines[i-1].IsPattern) {
			d.Add(aclFile, l.Number, "the topic lines before the first user line apply to all clients, as in VerneMQ; mosquitto applies them only "+
				`to clients without a user name; if the file is from mosquitto, remove these lines, or delete their rules with "acl delete --all-clients"`)
		}
		d.Add(aclFile, l.Number, l.Difference)
		d.Add(aclFile, l.Number, l.Mistakes...)
	}
}

// findIDPatternMistakes warns about the wildcards and lists of other notations.
func findIDPatternMistakes(text string) []string {
	if strings.ContainsAny(text, "?+#%,|^$[") || strings.TrimSpace(text) != text {
		return []string{fmt.Sprintf("in the client id pattern %.100q, only * is a wildcard; clients must send all other characters as they are", text)}
	}
	return nil
}

func findManifestMistakes(m *manifest.Manifest) []string {
	var d mistakes
	for _, u := range m.Users {
		d.addUser(manifestFile, u.Line, u.Name, u.PasswordHash)
		d.Add(manifestFile, u.Line, findIDPatternMistakes(u.ClientID)...)
	}
	for i, mistakes := range findMistakesByRule(listManifestRules(m)) {
		d.Add(manifestFile, m.Rules[i].Line, mistakes...)
	}
	for _, b := range m.Bans {
		d.Add(manifestFile, b.Line, human.DescribeNameMistake(b.ClientID+b.User), human.DescribeNameMistake(b.Mountpoint))
	}
	for _, k := range m.APIKeys {
		for _, filter := range k.Topics {
			d.Add(manifestFile, k.Line, human.DescribeFilterMistake(filter))
		}
	}
	for _, g := range m.Groups {
		d.Add(manifestFile, g.Line, human.DescribeFilterMistake(g.Topic))
	}
	for _, s := range m.Sinks {
		for _, filter := range append(textfile.SplitList(s.Target.Skip), s.Topic) {
			d.Add(manifestFile, s.Line, human.DescribeFilterMistake(filter))
		}
	}
	return d.List()
}

// listManifestRules returns the rules of a manifest that a plan has checked.
func listManifestRules(m *manifest.Manifest) []account.Rule {
	rules := make([]account.Rule, len(m.Rules))
	for i, r := range m.Rules {
		access, _ := account.ParseAccess(r.Access)
		rules[i] = account.Rule{User: r.User, Topic: r.Topic, Access: access}
	}
	return rules
}

// findMistakesByRule returns the likely mistakes in each of the rules, and in their combination.
func findMistakesByRule(rules []account.Rule) [][]string {
	lines := users.ConvertRules(rules)
	authfile.AddRuleMistakes(lines)
	byRule := make([][]string, len(rules))
	for _, l := range lines {
		for _, text := range l.Mistakes {
			if !slices.Contains(byRule[l.Number], text) { // a rule can have two lines
				byRule[l.Number] = append(byRule[l.Number], text)
			}
		}
	}
	return byRule
}

// findRuleMistakes returns the likely mistakes in one rule.
func findRuleMistakes(rule account.Rule) []string { return findMistakesByRule([]account.Rule{rule})[0] }

// findReplacementMistakes warns if a rule takes away a part of the former one that it does not mention.
func findReplacementMistakes(r account.Rule, former account.Access) []string {
	a := r.Access
	both := account.Combine(a.Allowed()|former.Allowed(), a.Denied())
	switch {
	case former.Denied()&^a.Denied() != 0:
		return []string{fmt.Sprintf("the new rule replaces the deny rule on %s", nameRule(r))}
	case a.DeniesOneWay() && both != a:
		return []string{fmt.Sprintf("the new rule replaces the one on %s, and so no longer allows %s; to keep that, use the access %s",
			nameRule(r), both.Allowed(), both)}
	case former.Allowed()&a.Denied() != 0:
		return []string{fmt.Sprintf("the deny rule replaces the rule on %s, and deleting it will not restore that rule; "+
			"to give the access back, add the rule again with the access %s", nameRule(r), former)}
	case former.Allowed()&^a.Allowed() != 0 && a.Allowed()&^former.Allowed() != 0:
		return []string{fmt.Sprintf("the new rule replaces the one on %s, and so no longer allows %s; to keep that, use the access %s",
			nameRule(r), former.Allowed(), both)}
	}
	return nil
}

// findConflicts warns if a requested rule leaves a stored one without effect, or the other way round. It looks at the stored
// rules of the same users and of all clients. The rules of other users can be too many for one command, so doctor checks them.
func (p *plan) findConflicts(requested []account.Rule) []string {
	stored := p.listKeptRules(requested)
	var d mistakes
	for _, pair := range [][2][]account.Rule{{requested, stored}, {stored, requested}} {
		allowing := slices.DeleteFunc(users.ConvertRules(pair[0]), func(l authfile.ACLLine) bool { return l.Deny })
		denying := slices.DeleteFunc(users.ConvertRules(pair[1]), func(l authfile.ACLLine) bool { return !l.Deny })
		lines := slices.Concat(allowing, denying)
		authfile.AddOverrideMistakes(lines)
		for _, l := range lines {
			d.addRule(users.ConvertLine(l), l.Mistakes)
		}
	}
	return d.List()
}

// listKeptRules returns the stored rules of all clients and of the users of requested, except for those that are requested
// too or that the plan changes.
func (p *plan) listKeptRules(requested []account.Rule) (kept []account.Rule) {
	t, isReplaced := p.view.Accounts(), map[string]bool{}
	for _, r := range p.command.GetRules() {
		isReplaced[account.Rule{User: r.GetUser(), Topic: r.GetTopic()}.Key()] = true
	}
	names := []string{""}
	for _, r := range requested {
		isReplaced[r.Key()] = true
		names = append(names, r.User)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		kept = append(kept, slices.DeleteFunc(t.RulesOf(name), func(r account.Rule) bool { return isReplaced[r.Key()] })...)
	}
	return kept
}

// addRule adds the likely mistakes in a rule that is in no file.
func (d *mistakes) addRule(r account.Rule, texts []string) {
	d.AddAt(func() string {
		if r.User == "" {
			return fmt.Sprintf("rule %.100q of all clients", r.Topic)
		}
		return fmt.Sprintf("rule %.100q of user %.100q", r.Topic, r.User)
	}, texts...)
}

// reviewTime limits one call of Review.ListWarnings, so that it answers within a step of doctor.
const reviewTime = time.Second

// Review finds the likely mistakes in all stored rules. Millions of rules take longer than one call may, so the next
// call continues the search. The zero value is ready for use.
type Review struct {
	mu      sync.Mutex // guards the fields below
	table   *account.Table
	next    string // the key from which the rules are unchecked
	checked int
	found   mistakes
}

// ListWarnings returns the warnings about the rules of t.
func (v *Review) ListWarnings(t *account.Table) []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.table != t {
		v.table, v.next, v.checked, v.found = t, "", 0, mistakes{}
	}
	common := slices.DeleteFunc(t.RulesOf(""), func(r account.Rule) bool { return r.Access.Denied() == 0 })
	for began := time.Now(); v.checked < t.RuleCount(); {
		if time.Since(began) > reviewTime {
			return append(slices.Clone(v.found.List()),
				fmt.Sprintf("only %d of %d stored rules have been checked so far; the next check continues there", v.checked, t.RuleCount()))
		}
		v.checkNextUser(common)
	}
	return slices.Clone(v.found.List())
}

// checkNextUser compares the rules of one user with each other and with common, the deny rules for all clients.
func (v *Review) checkNextUser(common []account.Rule) {
	var user string
	for r := range v.table.Rules(v.next) {
		user = r.User
		break
	}
	own := v.table.RulesOf(user)
	if user == "" {
		common = nil
	}
	for i, texts := range findMistakesByRule(slices.Concat(own, common))[:len(own)] {
		v.found.addRule(own[i], texts)
	}
	v.next, v.checked = user+"\x01", v.checked+len(own) // after all keys of the user
}
