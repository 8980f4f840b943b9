package command

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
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
