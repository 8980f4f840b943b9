package manual

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/broker/brokercmd"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// programs has the command trees by the name of their program.
type programs map[string]*cobra.Command

func newPrograms() programs {
	p := programs{"mqadmin": cli.Tree(), "broker": brokercmd.Tree()}
	for _, root := range p {
		root.InitDefaultHelpCmd()
		root.InitDefaultCompletionCmd()
	}
	return p
}

var (
	// invocation matches one of our programs at the start of a shell command.
	invocation = regexp.MustCompile(`(?:^|\$\(|[|;] |\bdo )(?:sudo )?(?:bin/)?(mqadmin|broker) `)
	loneFlag   = regexp.MustCompile(`^--[a-z]`)
	shellWord  = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
	// placeholder matches words such as NODE, <id> and […], which stand for something else.
	placeholder = regexp.MustCompile(`^[A-Z\d<\[$]|…|\.\.\.`)
)

// checkLine checks every command of our programs in a line of shell.
func (p programs) checkLine(line string) error {
	for _, m := range invocation.FindAllStringSubmatchIndex(line, -1) {
		if err := checkCommand(p[line[m[2]:m[3]]], splitArguments(line[m[1]:])); err != nil {
			return err
		}
	}
	return nil
}

// checkSpan also checks a command without the program's name, such as "cluster show", and a lone flag.
func (p programs) checkSpan(span string) error {
	words := splitArguments(span)
	switch {
	case len(words) == 0 || strings.Contains(span, " = "): // a setting
		return nil
	case len(words) == 1 && loneFlag.MatchString(span):
		name, _, _ := strings.Cut(span[2:], "=")
		if !isFlagAnywhere(p["mqadmin"], name) && !isFlagAnywhere(p["broker"], name) {
			return fmt.Errorf("no command has the flag --%s", name)
		}
	case len(words) == 2 || strings.Contains(span, " -") || strings.Contains(span, "="): // longer text is a quoted message
		if group := findChild(p["mqadmin"], words[0]); group != nil && group.Name() == words[0] && group.HasSubCommands() && checkCommand(p["broker"], words) != nil {
			return checkCommand(p["mqadmin"], words)
		}
	}
	return p.checkLine(span)
}

// splitArguments returns the words up to the end of the first shell command.
func splitArguments(line string) (words []string) {
	for _, word := range shellWord.FindAllString(line, -1) {
		if strings.ContainsAny(word[:1], "|&>#\\") || strings.HasPrefix(word, "</") {
			break
		}
		trimmed := strings.TrimRight(word, `);"`)
		words = append(words, strings.Trim(trimmed, `'"`))
		if strings.ContainsAny(word[len(trimmed):], ");") {
			break
		}
	}
	return words
}

func checkCommand(cmd *cobra.Command, words []string) error {
	if len(words) > 0 && words[0] == "help" {
		words = words[1:]
	}
	for i := 0; i < len(words); i++ {
		word := words[i]
		key, _, hasValue := strings.Cut(word, "=")
		switch {
		case word == "--": // another program follows
			return nil
		case word == "" || word == "--help" || word == "-h":
		case kv.FindImplied(cmd, word) != nil:
			cmd = kv.FindImplied(cmd, word)
		case placeholder.MatchString(key):
			if cmd.HasSubCommands() {
				return nil
			}
		case strings.HasPrefix(word, "-"):
			flag := findFlag(cmd, key)
			if flag == nil {
				return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), key)
			}
			if !hasValue && flag.NoOptDefVal == "" {
				i++
			}
		case (strings.HasSuffix(cmd.Use, " FILE") || cmd.Name() == "disconnect" && !hasValue) && findChild(cmd, word) == nil: // a name or a subcommand
		case cmd.HasSubCommands() && !hasValue:
			parent := cmd
			for name := range strings.SplitSeq(strings.ReplaceAll(word, `\|`, "|"), "|") {
				if cmd = findChild(parent, name); cmd == nil {
					return fmt.Errorf("%s has no command %s", parent.CommandPath(), name)
				}
			}
		case slices.Contains([]string{
			"mqadmin set", "mqadmin show", "mqadmin describe", "mqadmin config set", "mqadmin config get", "mqadmin config describe", "broker config describe",
		}, cmd.CommandPath()):
			if !isSetting(key) {
				return fmt.Errorf("there is no setting %s", key)
			}
		case hasValue && !hasKey(cmd, strings.TrimRight(key, "!<>")):
			return fmt.Errorf("%s has no key %s", cmd.CommandPath(), key)
		}
	}
	return nil
}

// hasKey reports whether cmd accepts key=value. Commands that act on sessions accept the fields of "session show" as filters.
func hasKey(cmd *cobra.Command, key string) bool {
	if kv.Lookup(cmd, key) != nil {
		return true
	}
	takesFilters := slices.Contains([]string{"mqadmin session disconnect", "mqadmin session delete"}, cmd.CommandPath())
	return takesFilters && findFlag(findChild(cmd.Parent(), "show"), "--"+key) != nil
}

func findChild(cmd *cobra.Command, name string) *cobra.Command {
	for _, child := range cmd.Commands() {
		if child.Name() == name || child.HasAlias(name) {
			return child
		}
	}
	return nil
}

// findFlag looks up "--name" or "-n". In keys, a hyphen can replace an underscore.
func findFlag(cmd *cobra.Command, word string) *pflag.Flag {
	for _, set := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		if name, ok := strings.CutPrefix(word, "--"); ok {
			for _, spelling := range []string{name, strings.ReplaceAll(name, "-", "_")} {
				if flag := set.Lookup(spelling); flag != nil {
					return flag
				}
			}
		} else if len(word) == 2 && set.ShorthandLookup(word[1:]) != nil {
			return set.ShorthandLookup(word[1:])
		}
	}
	return nil
}

func isFlagAnywhere(cmd *cobra.Command, name string) bool {
	return name == "help" || findFlag(cmd, "--"+name) != nil ||
		slices.ContainsFunc(cmd.Commands(), func(child *cobra.Command) bool { return isFlagAnywhere(child, name) })
}
