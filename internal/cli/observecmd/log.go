package observecmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// logLevels completes level=; the broker has the last word.
var logLevels = []string{"debug", "info", "notice", "warning", "error", "critical", "alert", "emergency"}

// NewLog returns the command "log".
func NewLog(f *command.Factory) *cobra.Command {
	return command.NewGroup("log", "Show and change log levels",
		"These commands show where the broker writes its logs, and change the level of each logger.",
		"  mqadmin log show config",
		newLogShow(f), newLogLevel(f))
}

// newLogShow returns "show", which shows the only thing that there is to show.
func newLogShow(f *command.Factory) *cobra.Command {
	cmd := newLogShowConfig(f)
	cmd.Use, cmd.Example = "show", "  mqadmin log show"
	cmd.AddCommand(newLogShowConfig(f))
	return cmd
}

func newLogShowConfig(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "config",
		Short:   "List the loggers with their levels",
		Long:    "Lists each log destination with its level. If no level is shown for a logger, the logger does not filter its records by level.",
		Example: "  mqadmin log show config",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showLogConfig(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func showLogConfig(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewLogServiceClient, pb.LogServiceClient.ShowLoggers, &pb.ShowLoggersRequest{})
	if err != nil {
		return err
	}
	t := f.Table("logger", "level", "type", "file")
	for _, l := range resp.GetLoggers() {
		if err := t.Row(l.GetLogger(), output.OrNone(l.GetLevel()), l.GetType(), output.OrNone(l.GetFile())); err != nil {
			return err
		}
	}
	return t.Close()
}

type levelOptions struct{ logger, level string }

func newLogLevel(f *command.Factory) *cobra.Command {
	var o levelOptions
	cmd := &cobra.Command{
		Use:   "level",
		Short: "Change the level of a logger",
		Long: "Sets the minimum severity of the records that a logger writes. The change lasts until the broker\n" +
			"stops. Changing the level of the console logger is the same as changing the setting\n" +
			"log.console.level.",
		Example: "  mqadmin log level logger=console level=debug",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return setLogLevel(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{
			Key: "logger", Usage: "name of the logger, as listed by \"log show\"", Value: &o.logger, Required: true,
			Complete: func(ctx context.Context) []string { return listLoggers(ctx, f) },
		},
		kv.Arg{
			Key: "level", Usage: "debug, info, notice, warning, error, critical, alert or emergency", Value: &o.level, Required: true,
			Complete: func(context.Context) []string { return logLevels },
		})
	command.MarkPerNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "level", "logger")
	return cmd
}

func listLoggers(ctx context.Context, f *command.Factory) []string {
	resp := command.Peek(ctx, f, pb.NewLogServiceClient, pb.LogServiceClient.ShowLoggers, &pb.ShowLoggersRequest{})
	var out []string
	seen := map[string]bool{}
	for _, l := range resp.GetLoggers() {
		if l.GetLevel() != "" && !seen[l.GetLogger()] {
			seen[l.GetLogger()] = true
			out = append(out, l.GetLogger())
		}
	}
	return out
}

func setLogLevel(ctx context.Context, f *command.Factory, o levelOptions) error {
	return command.Do(ctx, f, "Done", pb.NewLogServiceClient, pb.LogServiceClient.SetLogLevel, &pb.SetLogLevelRequest{Logger: o.logger, Level: o.level})
}
