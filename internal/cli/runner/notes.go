package runner

import (
	"context"
	"log/slog"
)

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
