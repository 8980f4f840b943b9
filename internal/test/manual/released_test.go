package manual

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/config"
)

// releasedNames has a line for each command, flag and setting that a release has offered. Scripts and configuration files use these names.
const releasedNames = "testdata/released.txt"

func TestReleasedNames(t *testing.T) {
	p, names := newPrograms(), strings.Split(strings.TrimSpace(readFile(t, releasedNames)), "\n")
	for _, name := range names {
		if err := p.checkName(name); err != nil {
			t.Errorf("%q was released, but %v", name, err)
		}
	}
	if os.Getenv("RECORD_RELEASED") == "" {
		return
	}
	for _, root := range p {
		names = append(names, listNames(root)...)
	}
	for _, key := range config.Keys() {
		names = append(names, "setting "+key)
	}
	slices.Sort(names)
	if err := os.WriteFile(releasedNames, []byte(strings.Join(slices.Compact(names), "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestMissingNamesAreFound(t *testing.T) {
	p := newPrograms()
	for _, name := range []string{"mqadmin cluster unite", "mqadmin cluster join --force-it", "mqadmin cluster join -Z", "setting max_nothing", "other"} {
		if p.checkName(name) == nil {
			t.Errorf("%q passes", name)
		}
	}
}

// checkName returns an error unless a line such as "mqadmin cluster leave -k" or "setting nodename" names something that exists.
func (p programs) checkName(line string) error {
	words := strings.Fields(line)
	if words[0] == "setting" {
		if _, ok := config.Lookup(words[1]); !ok {
			return fmt.Errorf("there is no setting %s", words[1])
		}
		return nil
	}
	cmd := p[words[0]]
	if cmd == nil {
		return fmt.Errorf("there is no program %s", words[0])
	}
	for _, word := range words[1:] {
		cmd.InitDefaultHelpFlag()
		cmd.InitDefaultVersionFlag()
		switch child := findChild(cmd, word); {
		case child != nil:
			cmd = child
		case findFlag(cmd, word) == nil:
			return fmt.Errorf("%s has no %s", cmd.CommandPath(), word)
		}
	}
	return nil
}

// listNames returns the lines for a command, the flags that its help shows, and its subcommands.
func listNames(cmd *cobra.Command) []string {
	names := []string{cmd.CommandPath()}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		names = append(names, cmd.CommandPath()+" --"+f.Name)
		if f.Shorthand != "" {
			names = append(names, cmd.CommandPath()+" -"+f.Shorthand)
		}
	})
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() {
			names = append(names, listNames(child)...)
		}
	}
	return names
}
