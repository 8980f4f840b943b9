package config

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/redact"
)

// redacted stands for a secret that has a value.
const redacted = "<redacted>"

// Show returns the value of key as a person may see it: as in the file, but
// without secrets.
func (c *Config) Show(key string) string {
	s, _, e := c.value(key)
	text := c.String(key)
	// An ignored setting with a free name may be a secret under a mistyped key.
	isUnknown := s.Status == NoEffect && s.Type == TypeString && !isWholeKey(key)
	if text != "" && (s.Secret || isUnknown || e != nil && e.secret) {
		return redacted
	}
	return redact.URL(text)
}

// Effective writes sorted `key = value` lines: every setting that has a
// value, secrets redacted. Settings without effect appear only if they were
// given.
func (c *Config) Effective(w io.Writer) error {
	b := bufio.NewWriter(w)
	for _, key := range c.Keys() {
		fmt.Fprintf(b, "%s = %s\n", key, quote(c.Show(key)))
	}
	if err := b.Flush(); err != nil {
		return fmt.Errorf("writing settings: %w", err)
	}
	return nil
}

// Keys returns the settings of Effective: every setting with a value, sorted.
func (c *Config) Keys() []string {
	keys := map[string]bool{}
	for key := range c.entries {
		keys[key] = true
	}
	for _, s := range settings().all {
		if countPlaceholders(s.words) == 0 && s.Default != "" && s.Status == Works && !c.isUnusedListenerOption(s) {
			keys[s.Key] = true
		}
	}
	return sortedKeys(keys)
}

// isUnusedListenerOption reports whether s is an option for a type of listener that is not configured.
func (c *Config) isUnusedListenerOption(s *Setting) bool {
	if s.words[0] != "listener" || len(s.words) < 3 {
		return false
	}
	return !slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Type == s.words[1] })
}

// quote writes a value so that the parser reads the same text again.
func quote(text string) string {
	switch {
	case strings.ContainsAny(text, "\n'"):
		return "'''" + text + "'''"
	case text == "", strings.Contains(text, "#"), text != strings.TrimSpace(text):
		return "'" + text + "'"
	default:
		return text
	}
}

// Describe returns the documentation of a setting as text.
func Describe(key string) (string, error) {
	key = canonicalKey(key)
	s, ok := lookup(key)
	if !ok {
		return "", newUnknownError(key)
	}
	var b strings.Builder
	b.WriteString(s.Key + "\n")
	b.WriteString(wrap(s.Doc, "  "))
	field := func(name, text string) {
		if text != "" {
			b.WriteString(wrap(fmt.Sprintf("%-9s %s", name+":", text), "  "))
		}
	}
	field("Accepts", s.Accepts())
	field("Default", s.Default)
	field("Inherits", s.Inherits)
	field("Alias", strings.Join(s.Aliases, ", "))
	field("Change", s.describeChange())
	field("Since", s.Since)
	field("Status", s.describeStatus())
	return b.String(), nil
}

// Describe returns the documentation of a setting and its value.
func (c *Config) Describe(key string) (string, error) {
	text, err := Describe(key)
	if err != nil {
		return "", err
	}
	if s, _ := lookup(canonicalKey(key)); countPlaceholders(s.words) > 0 && strings.Contains(key, "$") {
		return text, nil
	}
	return text + fmt.Sprintf("  %-9s %s (%s)\n", "Value:", quote(c.Show(key)), c.Origin(key)), nil
}

func (s *Setting) describeChange() string {
	switch {
	case s.Connect:
		return "without a restart; applies to new connections"
	case s.Runtime:
		return "without a restart"
	}
	return "requires a restart"
}

func (s *Setting) describeStatus() string {
	text := s.Status.String()
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	if s.Needs != "" {
		text += " (applies only while " + s.Needs + " is on)"
	}
	return text
}

// wrap breaks text into lines of 78 characters, each after indent.
func wrap(text, indent string) string {
	const width = 78
	var b strings.Builder
	line := indent
	for i, word := range strings.Split(text, " ") {
		if i > 0 && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
			b.WriteString(strings.TrimRight(line, " ") + "\n")
			line = indent
		} else if i > 0 {
			line += " "
		}
		line += word
	}
	b.WriteString(line + "\n")
	return b.String()
}

func sortedKeys(m map[string]bool) []string {
	out := make([]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}
