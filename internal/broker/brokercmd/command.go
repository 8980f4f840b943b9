// Package brokercmd implements the commands of the broker program. They run a broker in the foreground or background,
// stop it, check its configuration, edit password files and set up a cluster.
package brokercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/config"
)

// Exit codes of the command line.
const (
	exitFailed = 1                 // the operation failed
	exitConfig = daemon.ExitConfig // bad configuration or arguments; nothing was started
)

// vernemqConfig is where `vernemq` (a symlink to broker) looks for its file.
const vernemqConfig = "/etc/vernemq/vernemq.conf"

// Stdio is where a command reads and writes.
type Stdio struct {
	In       io.Reader
	Out, Err io.Writer
	Environ  []string
	// Commands runs lines of vmq-admin for the HTTP API, as in broker.Options.
	Commands web.Commands
	// Program is nil unless the broker was built with hooks of its own.
	Program broker.Program
}

// command is one invocation of the program.
type command struct {
	name                            string // that it was called by
	installed                       string // the file that is meant without --config, if it exists
	stdio                           Stdio
	config, dataDir, runDir, logDir string
	isForService                    bool // the command acts on the Windows service, and has its flags
	isTemporary                     bool // console --temporary
}

// Main runs the command line args (program name first) and returns the exit
// code: 0 done, 1 failed, 2 bad configuration or arguments.
func Main(ctx context.Context, args []string, stdio Stdio) int {
	return daemon.Serve(ctx, stdio.Err, func(ctx context.Context, errs io.Writer) int {
		stdio.Err = errs
		return execute(ctx, args, stdio)
	})
}

func execute(ctx context.Context, args []string, stdio Stdio) int {
	c := &command{name: strings.TrimSuffix(filepath.Base(args[0]), ".exe"), installed: platform.ConfigFile(), stdio: stdio}
	words := c.translate(args[1:])
	root := c.root()
	fitHelp(root, cmp.Or(output.MeasureRoom(stdio.Out), output.MeasureRoom(stdio.Err), output.DefaultRoom))
	root.SetArgs(words)
	root.SetIn(stdio.In)
	root.SetOut(stdio.Out)
	root.SetErr(stdio.Err)
	err := root.ExecuteContext(ctx)
	var usage *usageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &usage):
		fmt.Fprintf(stdio.Err, "error: %v\nrun \"%s --help\"\n", err, c.name)
		return exitConfig
	case errors.Is(err, config.ErrConfig):
		fmt.Fprintf(stdio.Err, "error: %v\n", err)
		return exitConfig
	}
	fmt.Fprintf(stdio.Err, "error: %v\n", err)
	return exitFailed
}

// Tree returns all commands, for the manual pages.
func Tree() *cobra.Command {
	return (&command{name: "broker", installed: platform.ConfigFile()}).root()
}

// usageError is a mistake on the command line.
type usageError struct{ err error }

func (u *usageError) Error() string { return u.err.Error() }
func (u *usageError) Unwrap() error { return u.err }

func (c *command) root() *cobra.Command {
	root := &cobra.Command{
		Use:   c.name,
		Short: "Clustered MQTT broker",
		Long: "A clustered broker for MQTT 3.1, 3.1.1 and 5.0.\n\n" +
			"Without --config, the broker reads " + platform.ConfigFile() + " if that file exists.\n" +
			"If the file does not exist, the broker runs with its default settings. If you give --data-dir or\n" +
			"--run-dir, the broker does not read that file. With the default settings, the broker accepts\n" +
			"connections from this machine only, and its data directory is ./data.",
		Example:       "  " + c.name + " init 10.0.0.1 10.0.0.2 --dir cluster\n  " + c.name + " deploy --dir cluster\n  " + c.name + " start",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          noArgs,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.bindFlags(root.PersistentFlags())
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return &usageError{err} })
	root.CompletionOptions.HiddenDefaultCmd = true
	add := func(use, short, example string, run func(cmd *cobra.Command) error) {
		root.AddCommand(&cobra.Command{
			Use: use, Short: short, Example: "  " + c.name + " " + example, Args: noArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return run(cmd) },
		})
	}
	root.AddCommand(c.consoleCommand())
	add("start", "Start the broker in the background and wait until it is ready", "start --config broker.conf", c.withService(c.startUnlessRunning))
	add("stop", "Stop the broker that runs in the background", "stop --config broker.conf", c.withService(c.stop))
	add("restart", "Stop the broker and start it again", "restart --config broker.conf", c.withService(c.restart))
	add("reload", "Make the running broker reload its files, and report mistakes in them", "reload --config broker.conf", c.withService(c.reload))
	add("getpid", "Print the process id of the broker", "getpid", c.withService(c.getpid))
	add("ping", "Check whether the broker is running", "ping", c.withService(c.ping))
	add("chkconfig", "Check the configuration without starting the broker", "chkconfig --config broker.conf", c.withService(c.chkconfig))
	add("version", "Print the version", "version", func(cmd *cobra.Command) error {
		_, err := fmt.Fprintln(cmd.OutOrStdout(), version.String())
		return err
	})
	root.AddCommand(c.configCommand(), c.passwdCommand(), c.initCommand(), c.deployCommand(), c.probeCommand(), c.updateWitnessCommand())
	root.AddCommand(c.serviceCommands()...)
	arrangeHelp(root)
	return root
}

func (c *command) bindFlags(f *pflag.FlagSet) {
	f.StringVar(&c.config, "config", "", "configuration `file`")
	f.StringVar(&c.dataDir, "data-dir", "", "`directory` for metadata and messages")
	f.StringVar(&c.runDir, "run-dir", "", "`directory` for the admin socket and the pid file")
	f.StringVar(&c.logDir, "log-dir", "", "`directory` for log files")
}

// noArgs refuses stray words with the nearest command.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd.SuggestionsMinimumDistance = 2 // the default of cobra's own message
	text := fmt.Sprintf("unknown command %q for %q", args[0], cmd.CommandPath())
	if args[0] == "status" && !cmd.HasParent() { // the nearest word would be start
		text += ` (did you mean ping, or "mqadmin node status"?)`
	} else if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		text += fmt.Sprintf(" (did you mean %s?)", strings.Join(near, " or "))
	}
	return &usageError{errors.New(text)}
}

// arrangeHelp makes the program's own help begin with its examples, and list the commands in the order in which a new user needs them.
func arrangeHelp(root *cobra.Command) {
	const setUp, run, other = "Set up a cluster:", "Run a node:", "Other commands:"
	for _, title := range []string{setUp, run, other} {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
	}
	root.SetHelpCommandGroupID(other)
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "init", "deploy":
			cmd.GroupID = setUp
		case "console", "start", "stop", "restart", "reload", "ping", "getpid":
			cmd.GroupID = run
		default:
			cmd.GroupID = other
		}
	}
	writeHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd != root {
			writeHelp(cmd, args)
			return
		}
		summary, details, _ := strings.Cut(root.Long, "\n\n")
		examples := "Examples:\n" + root.Example + "\n\n"
		usage := strings.Replace(root.UsageString(), examples, "", 1)
		fmt.Fprintf(root.OutOrStdout(), "%s\n\n%s%s\n%s\n", summary, examples, usage, details)
	})
}

// fitHelp makes the help of all commands no wider than room. With 0 it may have any width.
func fitHelp(root *cobra.Command, room int) {
	writeHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var text strings.Builder
		out := cmd.OutOrStdout()
		cmd.SetOut(&text)
		writeHelp(cmd, args)
		cmd.SetOut(out)
		fmt.Fprint(out, output.Reflow(text.String(), room))
	})
}
