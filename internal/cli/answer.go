package cli

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// httpStreamLimit ends commands that would otherwise run until they are interrupted.
const httpStreamLimit = "10s"

// Answer runs a vmq-admin command line for the broker's HTTP API. It calls the admin API through conn, and writes the
// result to out in VerneMQ's JSON. The command cannot use the environment or files of this process, and only the
// commands and flags marked by command.MarkHTTP are available. The error is an *AnswerError.
func Answer(ctx context.Context, conn grpc.ClientConnInterface, words []string, out io.Writer) error {
	f := &command.Factory{
		Name: command.VerneMQName, HTTP: true, Getenv: func(string) string { return "" }, Close: func() {},
		IO:   command.IO{In: bytes.NewReader(nil), Out: out, Err: io.Discard},
		Dial: func(context.Context) (grpc.ClientConnInterface, error) { return conn, nil },
	}
	root := newTree(f)
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		var text bytes.Buffer
		help(cmd, &text, 0)
		_ = output.Text(out, output.JSON, text.String()) // fails when the caller has left
	})
	check := root.PersistentPreRunE
	root.PersistentPreRunE = func(cmd *cobra.Command, words []string) error {
		if err := checkAllowedOverHTTP(cmd); err != nil {
			return err
		}
		if fl := cmd.Flag("for"); isEndless(cmd) && !fl.Changed {
			_ = fl.Value.Set(httpStreamLimit) // it is a time
		}
		f.Format = string(output.JSON) // also if the line has another format
		return check(cmd, words)
	}
	if failure := executeOn(ctx, f, root, kv.FillEmptyFlags(root, words)); failure != nil {
		return &AnswerError{*failure}
	}
	return nil
}

// checkAllowedOverHTTP refuses a parsed command unless it is marked for HTTP, with all the flags that it was given.
func checkAllowedOverHTTP(cmd *cobra.Command) (err error) {
	if !command.IsAllowedOverHTTP(cmd) && !command.IsGroup(cmd) { // a group only prints its help
		return refuseOverHTTP("this command")
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !command.IsFlagAllowedOverHTTP(f) {
			err = refuseOverHTTP("--" + f.Name)
		}
	})
	return err
}

// isEndless reports whether a command runs until it is interrupted, unless it is given --for. That flag has another
// meaning in other commands, such as the duration of a ban.
func isEndless(cmd *cobra.Command) bool {
	switch pathOf(cmd) {
	case "trace client", "trace topic":
		return true
	case "events":
		return cmd.Flag("follow").Value.String() == "true"
	}
	return false
}

// AnswerError is the failure of a command that was run over HTTP.
type AnswerError struct{ failure command.Failure }

// Error returns the message.
func (e *AnswerError) Error() string { return e.failure.Message }

// Hint returns the remedy, which may be empty.
func (e *AnswerError) Hint() string { return e.failure.Hint }

// IsPartial reports whether the command has written a result in which some members or items are missing.
func (e *AnswerError) IsPartial() bool { return e.failure.Code == command.ExitPartial }

// IsForbidden reports whether the command, or one of its flags, is not available over HTTP.
func (e *AnswerError) IsForbidden() bool { return e.failure.Reason == notOverHTTP }

// HTTPStatus returns the status of the answer. A valid command that fails has 200, as in VerneMQ.
func (e *AnswerError) HTTPStatus() int {
	switch e.failure.Code {
	case command.ExitUsage:
		return http.StatusBadRequest
	case command.ExitNotAllowed:
		return http.StatusForbidden
	case command.ExitUnreachable:
		return http.StatusServiceUnavailable
	case command.ExitTimeout:
		return http.StatusGatewayTimeout
	}
	return http.StatusOK
}

// notOverHTTP is the reason of a failure for which IsForbidden is true.
const notOverHTTP = "NOT_OVER_HTTP"

func refuseOverHTTP(subject string) error {
	return &command.Failure{
		Code: command.ExitUsage, Reason: notOverHTTP, Message: subject + " is not available over HTTP", Hint: "run it with the mqadmin program instead",
	}
}
