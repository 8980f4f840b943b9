package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// verbGroup has verbs with one meaning. A command with any of these names also gets the common ones.
type verbGroup struct{ common, special []string }

// listVerbs returns the synonyms.
func listVerbs() []verbGroup {
	return []verbGroup{
		{common: []string{"list", "ls"}}, // where list and show differ, ls means list
		{common: []string{"show", "list", "ls"}},
		{common: []string{"inspect"}, special: []string{"status"}},
		{common: []string{"add", "create"}, special: []string{"register"}},
		{common: []string{"delete", "remove", "del", "rm"}, special: []string{"deregister"}},
		{common: []string{"disconnect", "kick"}},
	}
}

// listNounSynonyms returns the words that users of other brokers try for the commands at the top of the tree.
func listNounSynonyms() map[string][]string {
	return map[string][]string{
		"doctor": {"health"}, "tls": {"cert", "certs", "certificate", "certificates"}, "dead-letter": {"dlq"}, "retain": {"retained"},
		"pub": {"publish"}, "sub": {"subscribe"},
	}
}

// IsReadingVerb reports whether a user who types a word expects that nothing changes.
func IsReadingVerb(word string) bool {
	return word == "inspect" || word == "help" || slices.Contains(verbs()[0], word)
}

// IsVerb reports whether a word is a verb that users are likely to try with any noun.
func IsVerb(word string) bool {
	return IsReadingVerb(word) || word == "set" || slices.Contains(slices.Concat(verbs()...), word)
}

// Singular returns the singular of a noun.
func Singular(noun string) string {
	switch {
	case noun == "tls":
		return noun
	case strings.HasSuffix(noun, "sses"):
		return strings.TrimSuffix(noun, "es")
	}
	return strings.TrimSuffix(noun, "s")
}

// AddSynonyms gives each noun below root its singular and plural, and each noun and verb its synonyms, wherever the word is free.
func AddSynonyms(root *cobra.Command) {
	synonyms := listNounSynonyms()
	for _, noun := range root.Commands() {
		addAliases(noun, synonyms[noun.Name()]...)
		if !noun.HasSubCommands() {
			continue
		}
		if strings.HasSuffix(noun.Name(), "s") {
			addAliases(noun, Singular(noun.Name()))
		} else {
			addAliases(noun, noun.Name()+"s")
		}
		addVerbSynonyms(noun)
	}
}

func addVerbSynonyms(noun *cobra.Command) {
	if !IsGroup(noun) { // any word may be its argument
		return
	}
	for _, same := range listVerbs() {
		for _, verb := range noun.Commands() {
			if slices.Contains(same.common, verb.Name()) || slices.Contains(same.special, verb.Name()) {
				addAliases(verb, same.common...)
			}
		}
	}
	for _, child := range noun.Commands() {
		addVerbSynonyms(child)
	}
}

func addAliases(cmd *cobra.Command, words ...string) {
	for _, word := range words {
		if !slices.ContainsFunc(cmd.Parent().Commands(), func(c *cobra.Command) bool { return c.Name() == word || c.HasAlias(word) }) {
			cmd.Aliases = append(cmd.Aliases, word)
		}
	}
}

// sameAs has the words of the command that Respell has made a command from.
const sameAs = "mqadmin_same_as"

// Respell turns a new instance of the command with the words from into the command with the words to. cobra's aliases
// cannot give a command a second parent.
func Respell(cmd *cobra.Command, from, to string) *cobra.Command {
	cmd.Use = to[strings.LastIndex(to, " ")+1:] + strings.TrimPrefix(cmd.Use, cmd.Name())
	cmd.Example = strings.ReplaceAll(cmd.Example, "mqadmin "+from, "mqadmin "+to)
	cmd.Aliases = nil
	mark(sameAs, from, []*cobra.Command{cmd})
	return cmd
}

// SameAs returns the words of the command that cmd is another spelling of, or "".
func SameAs(cmd *cobra.Command) string { return cmd.Annotations[sameAs] }

// Subcommand is the Args function of a command that only has subcommands. It reports any argument as an unknown
// command.
func Subcommand(cmd *cobra.Command, words []string) error {
	if len(words) == 0 {
		return nil
	}
	e := &kv.Error{
		Message: fmt.Sprintf("unknown command %q", words[0]),
		Hint:    fmt.Sprintf("run %q to list the commands", cmd.CommandPath()+" --help"),
	}
	if advice := adviseOnGuess(cmd, words[0]); advice != "" {
		e.Hint = fmt.Sprintf(advice, cmd.Root().Name())
	} else if s := suggest(cmd, words[0]); s != "" {
		e.Message += fmt.Sprintf(" (did you mean %q?)", s)
	}
	return e
}

// adviseOnGuess returns the hint for a word that resembles no command, although its task has one. %s stands for the program's name.
func adviseOnGuess(parent *cobra.Command, word string) string {
	if parent.HasParent() {
		word = parent.Name() + " " + word
	}
	switch word {
	case "quota", "quotas":
		return "quotas belong to users; to change them, use: %s user set"
	case "group peek", "group browse", "group jobs":
		return "to see the oldest jobs of a group, use: %s group inspect"
	case "dead-letter retry", "dead-letter requeue", "dead-letter redrive":
		return "to turn dead letters into jobs again, use: %s dead-letter replay"
	}
	return ""
}

// harm is the possible damage of a command that is run by mistake.
type harm int

const (
	reads harm = iota
	changes
	destroys
)

func harmOf(cmd *cobra.Command) harm {
	switch {
	case cmd.Annotations[Destructive] != "":
		return destroys
	case cmd.Annotations[reading] != "", cmd.Annotations[group] != "", cmd.Annotations[offline] != "":
		return reads
	default:
		return changes
	}
}

// verbs returns groups of synonyms. The verbs of the first group are read-only.
func verbs() [][]string {
	return [][]string{
		{"show", "list", "status", "get", "ls", "info", "describe", "view", "print"},
		{"delete", "remove", "del", "rm", "destroy"},
		{"create", "add", "new"},
	}
}

// suggest returns the subcommand that word probably means, or "". Users tend to run what is suggested, so it skips a
// command if a less harmful one is equally similar.
func suggest(parent *cobra.Command, word string) string {
	if verb := synonym(parent, word); verb != "" {
		return verb
	}
	best, least := "", 0
	for _, c := range parent.Commands() {
		if !c.IsAvailableCommand() {
			continue
		}
		for _, name := range append([]string{c.Name()}, c.Aliases...) {
			d, ok := kv.Misspelt(word, name)
			ok = ok && len(name) > 2 // ls and rm resemble too many words
			if ok && (best == "" || d < least) && !isMilder(parent.Root(), word, name, d, harmOf(c)) {
				best, least = name, d
			}
		}
	}
	return best
}

// isMilder reports whether word is at least as close to a less harmful verb as it is to meant.
func isMilder(cmd *cobra.Command, word, meant string, mistakes int, h harm) bool {
	if h == reads {
		return false
	}
	for _, verb := range verbs()[0] {
		if d, _ := kv.Misspelt(word, verb); d <= mistakes {
			return true
		}
	}
	for _, c := range cmd.Commands() {
		d, _ := kv.Misspelt(word, c.Name())
		if c.Name() != meant && d <= mistakes && harmOf(c) < h || isMilder(c, word, meant, mistakes, h) {
			return true
		}
	}
	return false
}

// synonym returns the subcommand for a word that other programs use.
func synonym(parent *cobra.Command, word string) string {
	for _, same := range verbs() {
		if !slices.Contains(same, word) {
			continue
		}
		for _, verb := range same {
			if c, _, err := parent.Find([]string{verb}); err == nil && c != parent {
				return verb
			}
		}
	}
	return ""
}
