package provision

import (
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// doubts collects warnings about lines that are valid, but may not have the intended effect.
type doubts struct{ authfile.Warnings }

func (d *doubts) addUser(file string, line int, name, hash string) {
	d.Add(file, line, authfile.DoubtAboutName(name))
	if authfile.IsHashShort(hash) {
		d.Add(file, line, "the password hash is shorter than usual; the file may be truncated")
	}
}

func (d *doubts) addACLLines(lines []authfile.ACLLine) {
	for i, l := range lines {
		if !l.IsPattern && l.User == "" && (i == 0 || lines[i-1].IsPattern) {
			d.Add(aclFile, l.Number, "the topic lines before the first user line apply to all clients, as in VerneMQ; mosquitto applies them only "+
				`to clients without a user name; if the file is from mosquitto, remove these lines, or delete their rules with "acl delete --all-clients"`)
		}
		d.Add(aclFile, l.Number, l.Doubts...)
	}
}

// findIDPatternDoubts warns about the wildcards and lists of other notations.
func findIDPatternDoubts(text string) []string {
	if strings.ContainsAny(text, "?+#%,|^$[") || strings.TrimSpace(text) != text {
		return []string{fmt.Sprintf("in the client id pattern %.100q, only * is a wildcard; clients must send all other characters as they are", text)}
	}
	return nil
}

func findManifestDoubts(m *manifest.Manifest) []string {
	var d doubts
	for _, u := range m.Users {
		d.addUser(manifestFile, u.Line, u.Name, u.PasswordHash)
		d.Add(manifestFile, u.Line, findIDPatternDoubts(u.ClientID)...)
	}
	lines := make([]authfile.ACLLine, len(m.Rules))
	for i, r := range m.Rules {
		access, _ := account.ParseAccess(r.Access) // the plan has checked it
		lines[i] = convertRule(account.Rule{User: r.User, Topic: r.Topic, Access: access})
	}
	authfile.AddRuleDoubts(lines)
	for i, l := range lines {
		d.Add(manifestFile, m.Rules[i].Line, l.Doubts...)
	}
	for _, b := range m.Bans {
		d.Add(manifestFile, b.Line, authfile.DoubtAboutName(b.ClientID+b.User), authfile.DoubtAboutName(b.Mountpoint))
	}
	return d.List()
}

// convertRule returns the facts about a rule that the search for doubts needs.
func convertRule(r account.Rule) authfile.ACLLine {
	return authfile.ACLLine{User: r.User, Filter: r.Topic, Deny: r.Access == account.Deny, IsPattern: true}
}

// findRuleDoubts returns the likely mistakes in a new rule. It compares the rule with the stored ones of its user and of
// all clients. The rules of other users can be too many for one command.
func findRuleDoubts(rule account.Rule, t *account.Table) []string {
	added := convertRule(rule)
	stored := t.RulesOf("")
	if rule.User != "" {
		stored = append(stored, t.RulesOf(rule.User)...)
	}
	lines := []authfile.ACLLine{added}
	for _, r := range stored {
		if l := convertRule(r); l.Deny != added.Deny && r.Key() != rule.Key() {
			lines = append(lines, l)
		}
	}
	authfile.AddOverrideDoubts(lines)
	warnings := added.FindRuleDoubts()
	for _, l := range lines {
		warnings = append(warnings, l.Doubts...)
	}
	return warnings
}
