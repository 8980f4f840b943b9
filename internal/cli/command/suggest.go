package command

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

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
