package logging

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// HCLog returns a logger for hashicorp libraries (raft.Config.Logger) that
// writes to l.
func HCLog(l *slog.Logger) hclog.Logger {
	h := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	h.RegisterSink(&sink{log: l})
	return h
}

// sink receives the log of a hashicorp library.
type sink struct{ log *slog.Logger }

// Accept forwards one record.
func (s *sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	ctx, to := context.Background(), slogLevel(level)
	switch {
	case isRoutine(msg, args):
		to = slog.LevelDebug
	case isLostContact(msg, args):
		to = slog.LevelWarn
	}
	if !s.log.Enabled(ctx, to) {
		return
	}
	attrs := make([]slog.Attr, 0, len(args)/2+1)
	if name != "" {
		attrs = append(attrs, slog.String("component", name))
	}
	for i := 0; i < len(args); i += 2 {
		if i+1 == len(args) {
			attrs = append(attrs, slog.Any("extra", args[i]))
			break
		}
		attrs = append(attrs, slog.Any(fmt.Sprint(args[i]), plain(args[i+1])))
	}
	s.log.LogAttrs(ctx, to, msg, attrs...)
}

// isRoutine reports whether a record is one of the warnings that hashicorp/raft writes whenever a node joins, catches up,
// stops or passes the leadership on.
func isRoutine(msg string, args []any) bool {
	switch msg {
	case "appendEntries rejected, sending older logs", "unable to get address for server, using fallback address",
		"peer has newer term, stopping replication":
		return true
	case "failed to get previous log": // with another error, the disk is failing
		return slices.ContainsFunc(args, func(arg any) bool { return fmt.Sprint(arg) == "log not found" })
	case "failed to decode incoming command", "failed to flush response", "failed to accept connection":
		return hasCause(args, "use of closed network connection", "transport shutdown") // this node has closed the connection
	}
	return false
}

// isLostContact reports whether an error of hashicorp/raft says only that another node cannot be reached. That follows every
// planned stop, and the library cannot tell one from a failure, so package cluster logs the failures.
func isLostContact(msg string, args []any) bool {
	switch msg {
	case "failed to heartbeat to", "failed to appendEntries to", "failed to make requestVote RPC", "failed to install snapshot",
		"failed to send snapshot to", "failed to decode incoming command", "failed to flush response":
		return hasCause(args, "connecting to ", "EOF", "read tcp", "write tcp", "use of closed network connection", "transport shutdown",
			"raft is already shutdown")
	}
	return false
}

// hasCause reports whether the error of a record contains one of some texts. Errors of other nodes arrive only as text.
func hasCause(args []any, texts ...string) bool {
	return slices.ContainsFunc(args, func(arg any) bool {
		err, ok := arg.(error)
		return ok && slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
	})
}

// plain turns hclog's own kinds of values into text.
func plain(v any) any {
	switch v := v.(type) {
	case hclog.Format:
		if len(v) == 0 {
			return ""
		}
		return fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...)
	case hclog.Hex:
		return fmt.Sprintf("0x%x", int(v))
	case hclog.Octal:
		return fmt.Sprintf("0%o", int(v))
	case hclog.Binary:
		return fmt.Sprintf("0b%b", int(v))
	case fmt.Stringer:
		return fmt.Sprint(v) // survives a nil pointer
	default:
		return v
	}
}

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Trace:
		return slog.LevelDebug - 4
	case hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn:
		return slog.LevelWarn
	case hclog.Error:
		return slog.LevelError
	default:
		return slog.LevelInfo
	}
}
