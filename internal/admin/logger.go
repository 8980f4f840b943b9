package admin

import (
	"context"
	"fmt"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

type logService struct {
	pb.UnsafeLogServiceServer // a new method must not compile until written
	s                         *Server
}

func (v logService) ShowLoggers(context.Context, *pb.ShowLoggersRequest) (*pb.ShowLoggersResponse, error) {
	resp := &pb.ShowLoggersResponse{}
	for _, h := range v.s.cfg.Log.Handlers() {
		resp.Loggers = append(resp.Loggers, &pb.LogHandler{Logger: h.Name, Level: h.Level(), Type: h.Type, File: h.File})
	}
	return resp, nil
}

func (v logService) SetLogLevel(_ context.Context, req *pb.SetLogLevelRequest) (*pb.SetLogLevelResponse, error) {
	switch {
	case req.GetLogger() == "":
		return nil, missing("logger", "the logger name is missing")
	case req.GetLevel() == "":
		return nil, missing("level", "the log level is missing")
	}
	changed, err := v.setLevel(req.GetLogger(), req.GetLevel(), req.GetDryRun())
	return &pb.SetLogLevelResponse{Effect: newEffect(req, counts{"log_levels_changed": oneIf(changed)})}, err
}

// levelSettings are the loggers with a level that can be changed at run time, and their settings.
var levelSettings = map[string]string{"console": "log.console.level", "syslog": "log.syslog.level"}

// setLevel reports whether the logger had another level.
func (v logService) setLevel(logger, level string, dryRun bool) (changed bool, err error) {
	i := slices.IndexFunc(v.s.cfg.Log.Handlers(), func(h logging.Handler) bool { return h.Name == logger && h.Level() != "" })
	if i < 0 {
		text := fmt.Sprintf("the logger %q does not exist, or its level cannot be changed", logger)
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_LOGGER_UNKNOWN, text, "logger", logger)
	}
	if key := levelSettings[logger]; key != "" {
		set, err := settingService{s: v.s}.setHere(&pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: key, Value: level}}, ValidateOnly: dryRun})
		return err == nil && set[0].GetValue() != set[0].GetFormer(), err
	}
	parsed, err := logging.ParseLevel(level)
	changed = logging.LevelText(parsed) != v.s.cfg.Log.Handlers()[i].Level()
	if err == nil && !dryRun {
		err = v.s.cfg.Log.SetLevel(logger, parsed)
	}
	if err != nil {
		return false, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, err.Error(), "argument", "level", "value", level)
	}
	return changed, nil
}
