package authfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file finds entries that are valid, but probably do not have the effect that their author meant.

var (
	placeholder = regexp.MustCompile(`%[ucm]`)
	// oneWayDenial matches the spellings of a denial of one operation that authors try after "topic".
	oneWayDenial = regexp.MustCompile(`(?i)^(deny[\s_-]*(read|write)|(read|write)[\s_-]*deny)\s`)
	// foreignPlaceholder matches those of EMQX and HiveMQ.
	foreignPlaceholder = regexp.MustCompile(`\$\{+[\w.-]+\}+`)
)

// describeRuleFilterMistake describes a likely mistake in the filter of a rule. It returns "" if there is none.
func describeRuleFilterMistake(filter string) string {
	if found := foreignPlaceholder.FindString(filter); found != "" {
		return fmt.Sprintf("%.100s is literal text; the placeholders are %%u, %%c and %%m", found)
	}
	for level := range strings.SplitSeq(filter, "/") {
		if len(level) > len("%u") && placeholder.MatchString(level) {
			return fmt.Sprintf("%.100q is literal text, because a placeholder must be a whole topic level", level)
		}
	}
	return human.DescribeFilterMistake(filter)
}

// findSyntaxMistakes returns the likely mistakes in the notation of a line. user is that of the last user line, and text
// follows the keyword.
func (l *ACLLine) findSyntaxMistakes(user, text string) (mistakes []string) {
	word, rest := cutWord(cutComment(text))
	if rest != "" && !isAccessWord(word) && !strings.Contains(word, "/") {
		mistakes = append(mistakes, fmt.Sprintf("%.40q is not read, write, readwrite or deny, so it is part of the topic filter", word))
	}
	if oneWayDenial.MatchString(text) {
		mistakes = append(mistakes, `to deny only reading or only writing, begin the line with deny, as in "deny topic write FILTER"`)
	}
	hasPlaceholder := placeholder.MatchString(l.Filter)
	if l.IsPattern && user != "" && !hasPlaceholder {
		mistakes = append(mistakes, fmt.Sprintf("a pattern line applies to all clients, not only to user %.100q; for one user, write topic instead of pattern", user))
	}
	if !l.IsPattern && hasPlaceholder {
		mistakes = append(mistakes, "%u, %c and %m are literal text in a topic line; for placeholders, write pattern instead of topic")
	}
	if strings.Contains(l.User, " #") || strings.Contains(l.User, "\t#") {
		mistakes = append(mistakes, fmt.Sprintf("the line applies to the user %.100q; to begin a comment, put a space after the #", l.User))
	}
	return mistakes
}

// MaxWarnings limits the warnings about one file, in which a generator may have repeated a mistake for each user.
const MaxWarnings = 20

// Warnings collects the likely mistakes in the lines of a file. The zero value is empty.
type Warnings struct {
	texts   []string
	omitted int
}

// Add adds the likely mistakes in a line, and ignores empty ones. file is the kind of the file, such as "ACL file".
func (w *Warnings) Add(file string, line int, mistakes ...string) {
	w.AddAt(func() string { return fmt.Sprintf("line %d of the %s", line, file) }, mistakes...)
}

// AddAt is Add for any place. It calls namePlace only for the mistakes that it keeps.
func (w *Warnings) AddAt(namePlace func() string, mistakes ...string) {
	for _, text := range mistakes {
		switch {
		case text == "":
		case len(w.texts) == MaxWarnings:
			w.omitted++
		default:
			w.texts = append(w.texts, namePlace()+": "+text)
		}
	}
}

// List returns the warnings, followed by the number of those beyond MaxWarnings.
func (w *Warnings) List() []string {
	if w.omitted == 0 {
		return w.texts
	}
	return append(slices.Clip(w.texts), fmt.Sprintf("further warnings that are not shown: %d", w.omitted))
}

// listWarnings describes the lines with likely mistakes.
func (r *rules) listWarnings() []string {
	var w Warnings
	for _, l := range r.lines {
		w.Add("ACL file", l.Number, l.Difference)
		w.Add("ACL file", l.Number, l.Mistakes...)
	}
	return w.List()
}

// ListMistakes describes the likely mistakes in the loaded file. Unlike the log, it leaves out mere differences from mosquitto.
func (a *ACL) ListMistakes() []string {
	var w Warnings
	if r := a.file.good.Load(); r != nil {
		for _, l := range r.lines {
			w.Add("ACL file", l.Number, l.Mistakes...)
		}
	}
	return w.List()
}

// foreignHash matches the password hashes of other programs.
var foreignHash = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`\$[\w,=-]+\$\S{16,}`, // crypt and PHC strings: bcrypt, apr1, scrypt
	`(?i:pbkdf2|scram|[bs]crypt|argon2|sha|md5)[\w-]*[$:]\S{16,}`, // mosquitto-go-auth, Django, Werkzeug
	`\{[\w.-]+\}\S{13,}`, // LDAP, htpasswd, Dovecot, Spring
	`(?:\S+[:$]|\*|md5)?(?:[[:xdigit:]]{8}){4,16}(?:[:$]\S+)?`,        // a digest, perhaps with a salt
	`(?:\S+[:$])?(?:[\w+/]{27}=|[\w+/]{43}=|[\w+/]{48}|[\w+/]{86}==)`, // the same in Base64; RabbitMQ
}, "|") + `)$`)

// IsHashShort reports whether a valid hash is shorter than those that brokers write, so that it may have been cut off.
func IsHashShort(text string) bool {
	const encodedSHA512 = 88
	return strings.HasPrefix(text, "$7$") && len(text)-strings.LastIndexByte(text, '$')-1 < encodedSHA512
}

// The following functions find the mistakes in rules that do not depend on their notation. They serve ACL files, imports,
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
