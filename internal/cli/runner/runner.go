// Package runner runs a program for each job of a group, for "mqadmin group work". Package api/worker takes the jobs and reports
// their results.
package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"syscall"

	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
)

// MaxParallel limits the window, because each program occupies a thread, and Go allows 10,000 of them.
const MaxParallel = 4096

// Config has the arguments of Run.
type Config struct {
	// Worker names the connection and the group. Run sets its Logger.
	Worker worker.Config
	// Program is the name of the program, followed by its arguments.
	Program        []string
	Stdout, Stderr io.Writer
	// Note prints a remark for the user.
	Note func(format string, args ...any)
}

// Run works until ctx ends or an error is final. In both cases it lets the running programs finish.
func Run(ctx context.Context, cfg Config) error {
	cfg.Worker.Logger = slog.New(noteHandler{cfg.Note})
	return worker.Run(ctx, cfg.Worker, cfg.runJob)
}

// runJob implements worker.Handler.
func (c *Config) runJob(ctx context.Context, job *worker.Job) error {
	wait, err := startProcess(ctx, c, job)
	if errors.Is(err, syscall.E2BIG) && len(job.Properties) > 0 {
		return worker.Reject(fmt.Errorf("the properties of the job are too large for the environment of a program: %w", err))
	} else if err != nil { // every other job would fail too
		return worker.Stop(fmt.Errorf("cannot start %q, so the job has returned to its group: %w", c.Program[0], err))
	}
	err = wait()
	if err != nil && (pipe.IsClosed(c.Stdout) || pipe.IsClosed(c.Stderr)) {
		return worker.Stop(nil) // the job is not at fault
	}
	return err
}

// noteHandler prints the log of package worker as the sentences of a command.
type noteHandler struct {
	note func(format string, args ...any)
}

// Enabled implements slog.Handler.
func (noteHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// WithAttrs implements slog.Handler. It omits the name of the group, which the user has typed.
func (h noteHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h noteHandler) WithGroup(string) slog.Handler { return h }

// Handle implements slog.Handler.
func (h noteHandler) Handle(_ context.Context, r slog.Record) error {
	values := map[string]slog.Value{}
	for a := range r.Attrs {
		values[a.Key] = a.Value
	}
	switch r.Message {
	case "joined the group":
		h.note("joined the group as %s", values["client_id"])
	case "stopping after the running jobs":
		h.note("stopping after the running jobs (%s)", values["count"])
	case "an attempt failed":
		h.note("attempt %s at the job %s on %s failed: %s", values["attempt"], values["id"], values["topic"], values["error"])
	case "connecting again":
		h.note("warning: %s; connecting again", values["error"])
	default:
		h.note("warning: %s: %s", r.Message, values["error"])
	}
	return nil
}
