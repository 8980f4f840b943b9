package authfile

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// This file finds entries that are valid, but probably do not have the effect that their author meant.

var (
	placeholder = regexp.MustCompile(`%[ucm]`)
	// foreignPlaceholder matches those of EMQX and HiveMQ.
	foreignPlaceholder = regexp.MustCompile(`\$\{+[\w.-]+\}+`)
)

// DoubtAboutName describes a character in a name or topic that its author probably cannot see. It returns "" if there is none.
func DoubtAboutName(name string) string {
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

// DoubtAboutFilter describes a likely mistake in the filter of a rule. It returns "" if there is none.
func DoubtAboutFilter(filter string) string {
	if found := foreignPlaceholder.FindString(filter); found != "" {
		return fmt.Sprintf("%.100s is literal text; the placeholders are %%u, %%c and %%m", found)
	}
	for level := range strings.SplitSeq(filter, "/") {
		if len(level) > len("%u") && placeholder.MatchString(level) {
			return fmt.Sprintf("%.100q is literal text, because a placeholder must be a whole topic level", level)
		}
	}
	if len(filter) > 1 && strings.ContainsAny(filter[:1], `"'`) && filter[0] == filter[len(filter)-1] {
		return "the quotes are part of the topic filter"
	}
	return DoubtAboutName(filter)
}

// findDoubts returns the likely mistakes in a line. user is that of the last user line, and text follows the keyword.
func (l *ACLLine) findDoubts(user, text string) (doubts []string) {
	if word, rest := cutWord(cutComment(text)); rest != "" && accessOf(word) == nil && !strings.Contains(word, "/") {
		doubts = append(doubts, fmt.Sprintf("%.40q is not read, write, readwrite or deny, so it is part of the topic filter", word))
	}
	hasPlaceholder := placeholder.MatchString(l.Filter)
	if l.IsPattern && user != "" && !hasPlaceholder {
		doubts = append(doubts, fmt.Sprintf("a pattern line applies to all clients, not only to user %.100q; for one user, write topic instead of pattern", user))
	}
	if !l.IsPattern && hasPlaceholder {
		doubts = append(doubts, "%u, %c and %m are literal text in a topic line; for placeholders, write pattern instead of topic")
	} else if doubt := DoubtAboutFilter(l.Filter); doubt != "" {
		doubts = append(doubts, doubt)
	}
	if strings.Contains(l.User, " #") || strings.Contains(l.User, "\t#") {
		doubts = append(doubts, fmt.Sprintf("the line applies to the user %.100q; to begin a comment, put a space after the #", l.User))
	} else if doubt := DoubtAboutName(l.User); doubt != "" {
		doubts = append(doubts, doubt)
	}
	return doubts
}

// warning describes the first doubtful line, for the log.
func (r *rules) warning() string {
	for _, l := range r.lines {
		if len(l.Doubts) > 0 {
			return fmt.Sprintf("line %d of the ACL file: %s", l.Number, l.Doubts[0])
		}
	}
	return ""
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
