package adapter

import (
	"context"
	"fmt"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// Logs implements admin.Logs.
type Logs struct {
	Log      *logging.Logger
	Settings admin.Settings
}

// List implements admin.Logs.
func (l Logs) List(context.Context) ([]*pb.LogHandler, error) {
	var out []*pb.LogHandler
	for _, h := range l.Log.Handlers() {
		out = append(out, &pb.LogHandler{Logger: h.Name, Level: h.Level(), Type: h.Type, File: h.File})
	}
	return out, nil
}

// levelSettings are the loggers with a level that can be changed at run time, and their settings.
var levelSettings = map[string]string{"console": "log.console.level", "syslog": "log.syslog.level"}

// SetLevel implements admin.Logs.
func (l Logs) SetLevel(ctx context.Context, logger, level string, dryRun bool) (changed bool, err error) {
	i := slices.IndexFunc(l.Log.Handlers(), func(h logging.Handler) bool { return h.Name == logger && h.Level() != "" })
	if i < 0 {
		text := fmt.Sprintf("the logger %q does not exist, or its level cannot be changed", logger)
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_LOGGER_UNKNOWN, text, "logger", logger)
	}
	if key := levelSettings[logger]; key != "" {
		set, err := l.Settings.Set(ctx, admin.SetRequest{Changes: []admin.Change{{Key: key, Value: level}}, ValidateOnly: dryRun})
		return err == nil && set[0].Value != set[0].Former, err
	}
	parsed, err := logging.ParseLevel(level)
	changed = logging.LevelText(parsed) != l.Log.Handlers()[i].Level()
	if err == nil && !dryRun {
		err = l.Log.SetLevel(logger, parsed)
	}
	if err != nil {
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, err.Error(), "argument", "level", "value", level)
	}
	return changed, nil
}
