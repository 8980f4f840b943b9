// Package cli implements mqadmin, the command line of the cluster. It accepts the commands of vmq-admin and translates
// them into calls of a broker's admin API.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/doctorcmd"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// System is the part of the process that a command may use.
type System struct {
	In                    io.Reader
	Out, Err              io.Writer
	InTTY, OutTTY, ErrTTY bool
	Size                  func() (columns, lines int) // of the terminal behind Out, or else Err; may be nil
	Getenv                func(string) string
	// Dial replaces the connection that the flags select. It may be nil.
	Dial func(context.Context) (grpc.ClientConnInterface, error)
	// OmitsCompletion is for a process that runs many lines, because cobra never frees the functions that complete flags.
	OmitsCompletion bool
}

// Process returns the streams and environment of this process.
func Process() System {
	return System{
		In: os.Stdin, Out: pipe.Wrap(os.Stdout), Err: pipe.Wrap(os.Stderr),
		InTTY:  term.IsTerminal(int(os.Stdin.Fd())),
		OutTTY: term.IsTerminal(int(os.Stdout.Fd())),
		ErrTTY: term.IsTerminal(int(os.Stderr.Fd())),
		Size: func() (columns, lines int) {
			columns, lines, err := term.GetSize(int(os.Stdout.Fd()))
			if err != nil {
				columns, lines, _ = term.GetSize(int(os.Stderr.Fd())) // 0 when there is none
			}
			return columns, lines
		},
		Getenv: os.Getenv,
	}
}

// Run runs a command line and returns its exit code. args[0] is the program's name. If it is vmq-admin, help and hints
// use that name, and a terminal changes nothing: VerneMQ's scripts often run behind "docker exec -t", where nobody types.
func Run(ctx context.Context, args []string, sys System) int {
	if programName(args) == command.VerneMQName {
		sys.InTTY, sys.OutTTY, sys.ErrTTY, sys.Size = false, false, false, nil
	}
	f := &command.Factory{
		Name:   programName(args),
		IO:     command.IO{In: sys.In, Out: sys.Out, Err: sys.Err, InTTY: sys.InTTY, OutTTY: sys.OutTTY, ErrTTY: sys.ErrTTY, Size: sys.Size},
		Getenv: sys.Getenv,
	}
	f.IO.Pipe, _ = sys.Out.(*pipe.Writer)
	command.Connect(f)
	defer f.Close()
	if sys.Dial != nil {
		f.Dial = sys.Dial
	}
	var words []string
	if len(args) > 1 {
		words = args[1:]
	}
	if sys.OmitsCompletion {
		return executeLine(ctx, f, newTree(f), words)
	}
	return execute(ctx, f, words)
}

func programName(args []string) string {
	if len(args) > 0 {
		if n := strings.TrimSuffix(filepath.Base(args[0]), ".exe"); n == command.VerneMQName {
			return n
		}
	}
	return "mqadmin"
}

func execute(ctx context.Context, f *command.Factory, words []string) int {
	return executeLine(ctx, f, newRoot(f), words)
}

// executeLine runs a line, reports its failure, and returns the exit code.
func executeLine(ctx context.Context, f *command.Factory, root *cobra.Command, words []string) int {
	words = markSwitches(root, words)
	failure := executeOn(ctx, f, root, takeConnectionFlags(f, root, words))
	if failure == nil {
		return command.ExitOK
	}
	if format := formatOf(words); format != "" { // the flags may not have been parsed
		f.Format = format
	}
	if cmd, _, err := root.Find(words); err == nil && doctorcmd.IsNagiosCheck(cmd, words) {
		failure.Code = doctorcmd.ReportToNagios(f, failure)
	}
	f.Report(failure)
	return failure.Code
}

// executeOn runs a line and returns its failure, or nil.
func executeOn(ctx context.Context, f *command.Factory, root *cobra.Command, words []string) *command.Failure {
	words = kv.Normalize(root, words)
	if cmd, rest, err := root.Find(words); err == nil {
		if err := command.CheckFlags(cmd, rest); err != nil {
			return command.Explain(ctx, err, f.Name, pathOf(cmd))
		}
	}
	root.SetArgs(words)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return nil
	}
	return command.Explain(ctx, err, f.Name, pathOf(cmd))
}

// pathOf returns the words of a command without the name of the program.
func pathOf(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()))
}

// formatOf finds a valid --format in a command line that may not parse.
func formatOf(words []string) string {
	found := ""
	for i, w := range words {
		value := ""
		switch {
		case w == "--":
			return found
		case strings.HasPrefix(w, "--format="):
			value = strings.TrimPrefix(w, "--format=")
		case (w == "--format" || w == "-o") && i+1 < len(words):
			value = words[i+1]
		}
		if slices.Contains(output.FlagValues(), value) {
			found = value
		}
	}
	return found
}

// Tree returns all commands, for the manual pages.
func Tree() *cobra.Command {
	f := &command.Factory{Name: "mqadmin", Getenv: func(string) string { return "" }}
	command.Connect(f)
	return newRoot(f)
}

// newRoot returns the command tree of the mqadmin program, with shell completion.
func newRoot(f *command.Factory) *cobra.Command {
	root := newTree(f)
	addCompletion(root)
	kv.RegisterCompletions(root)
	return root
}

func newTree(f *command.Factory) *cobra.Command {
	root := command.NewGroup(f.Name, "Manage a cluster of MQTT brokers",
		"Inspects and manages a cluster of MQTT brokers. To reach another host, use --address or --context.",
		"  mqadmin doctor\n  mqadmin group add name=billing topic=jobs/#")
	addCommands(f, root)
	root.SilenceErrors, root.SilenceUsage = true, true
	root.DisableSuggestions = true // command.Subcommand suggests, at every level
	root.SetOut(f.IO.Out)
	root.SetErr(f.IO.Err)
	root.SetIn(f.IO.In)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { help(cmd, f.IO.Out, measureHelpRoom(f.IO)) })
	root.SetUsageFunc(func(cmd *cobra.Command) error { help(cmd, f.IO.Err, measureHelpRoom(f.IO)); return nil })
	root.SetFlagErrorFunc(flagError)
	globals(f, root)
	kv.ExtendFlags(root.PersistentFlags())
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		f.TimeoutSet = root.PersistentFlags().Changed("timeout")
		if f.TimeoutSet && f.Timeout <= 0 {
			return command.Usage("--timeout must be a positive duration, such as 30s")
		}
		if f.Color != "" && !slices.Contains(command.Colours(), f.Color) {
			return command.Usage("--color %q: valid values are {%s}", f.Color, strings.Join(command.Colours(), "|"))
		}
		return checkOutputFlags(f, cmd)
	}
	addVersionFlag(root)
	root.SetHelpCommand(newHelp(f, root))
	f.Equip(root)
	return root
}

// checkOutputFlags validates --format, --jq and --no-headers, and compiles the query.
func checkOutputFlags(f *command.Factory, cmd *cobra.Command) error {
	if _, err := output.ParseFormat(f.Format, command.Formats(cmd)...); err != nil {
		f.Format = ""
		return command.Usage("%v", err)
	}
	if jq := cmd.Flag("jq"); jq.Changed {
		if cmd.Flag("format").Changed && !f.IsAPIFormat() {
			return command.Usage("--jq filters the output of --format api and cannot be used with --format %s", f.Format)
		}
		query, err := output.ParseQuery(jq.Value.String())
		if err != nil {
			return command.Usage("--jq %q: %v", jq.Value, err)
		}
		f.Format, f.Query = string(output.API), query
	}
	if format := f.OutputFormat(); f.NoHeaders && format != output.Human && format != output.CSV {
		return command.Usage("--no-headers applies only to the formats human and csv")
	}
	return nil
}

// addVersionFlag makes --version an alias of the version command.
func addVersionFlag(root *cobra.Command) {
	isSet := root.Flags().Bool("version", false, "print the version of this program")
	root.RunE = func(root *cobra.Command, _ []string) error {
		if !*isSet {
			return root.Help()
		}
		cmd, _, err := root.Find([]string{"version"})
		if err != nil {
			return err
		}
		cmd.SetContext(root.Context())
		return cmd.RunE(cmd, nil)
	}
}

func globals(f *command.Factory, root *cobra.Command) {
	fs := root.PersistentFlags()
	fs.StringVarP(&f.Format, "format", "o", string(output.Human), "output format {"+strings.Join(output.FlagValues(), "|")+"}")
	fs.String("jq", "", "filter the output of --format api with this jq expression")
	fs.BoolVar(&f.NoHeaders, "no-headers", false, "print tables as tab-separated rows, without header and borders")
	fs.StringVar(&f.Color, "color", "auto", "when to use color {"+strings.Join(command.Colours(), "|")+"}")
	fs.StringVar(&f.Socket, "socket", "", "path of the broker's admin socket (or "+command.SocketEnv+")")
	fs.StringVar(&f.Address, "address", "", "host:port of a broker's admin listener, or a comma-separated list to try in order")
	fs.StringVar(&f.CACert, "cacert", "", "CA certificate file for verifying the broker (default: the system's CAs)")
	fs.StringVar(&f.Cert, "cert", "", "client certificate file")
	fs.StringVar(&f.Key, "key", "", "private key file for the client certificate")
	fs.StringVar(&f.ContextName, "context", "", "name of the saved connection settings to use (or "+command.ContextEnv+")")
	kv.CompleteFlag(root, "context", command.Complete(f.ContextNames))
	fs.StringVar(&f.TokenFile, "token-file", "", "file that contains an API key (or "+command.TokenFileEnv+", or the key itself in "+command.TokenEnv+")")
	fs.StringVar(&f.ServerName, "server-name", "", "name to expect in the broker's certificate (default: the host of --address)")
	fs.DurationVar(&f.Timeout, "timeout", command.DefaultTimeout, "maximum time to wait for the broker")
	fs.BoolVarP(&f.Yes, "yes", "y", false, "do not ask for confirmation")
	kv.CompleteFlag(root, "format", func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return append(output.FlagValues(), command.Formats(cmd)...), cobra.ShellCompDirectiveNoFileComp
	})
	kv.CompleteFlag(root, "color", cobra.FixedCompletions(command.Colours(), cobra.ShellCompDirectiveNoFileComp))
}

func newVersion(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this program",
		Long:    "Prints the version of this program. To see the versions of the brokers, run \"cluster show --wide\".",
		Example: "  mqadmin version",
		Args:    kv.NoWords,
		RunE: func(*cobra.Command, []string) error {
			return f.Done(f.Name + " " + version.String())
		},
	}
	command.MarkOffline(cmd)
	return cmd
}

func newHelp(f *command.Factory, root *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "help [command]...",
		Short:   "Show help for a command or topic",
		Long:    "Shows help for a command, a help topic such as \"grammar\", or a page of the manual.",
		Example: "  mqadmin help cluster join\n  mqadmin help exit-codes",
		RunE: func(_ *cobra.Command, words []string) error {
			cmd, rest, err := root.Find(words)
			if len(rest) > 0 && (cmd.Name() == manualTopic || cmd == root && isManualPage(rest[0])) {
				return printManual(f, rest)
			}
			if err != nil || len(rest) > 0 {
				return command.Subcommand(cmd, append(rest, words...)[:1])
			}
			return cmd.Help()
		},
	}
	command.MarkOffline(cmd)
	return cmd
}

// flagValues describes the values of flags by their type.
var flagValues = map[string]string{
	"bool": "true or false", "duration": "a duration such as 30s, 5min or 7d", "int": "a number", "uint32": "a number that is not negative",
}

// flagError describes a mistake in a flag, with the probable correction of an unknown one.
func flagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); command.IsGroup(cmd) && len(words) > 0 { // the flag may be right for the intended command
		return command.Subcommand(cmd, words)
	}
	if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		why := bad.Unwrap().Error()
		if want := flagValues[bad.GetFlag().Value.Type()]; want != "" {
			why = "expected " + want
		}
		return &kv.Error{Message: fmt.Sprintf("--%s %q: %s", bad.GetFlag().Name, bad.GetValue(), why)}
	}
	e := &kv.Error{Message: err.Error()}
	name, ok := strings.CutPrefix(err.Error(), "unknown flag: --")
	if ok {
		if s := kv.Suggest(name, flagNames(cmd)); s != "" {
			e.Message += ` (did you mean "--` + s + `"?)`
		}
	}
	return e
}
