package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

type settingService struct {
	pb.UnsafeSettingServiceServer // a new method must not compile until written
	s                             *Server
}

// SetSettings checks a change here before any other node is asked.
func (v settingService) SetSettings(ctx context.Context, req *pb.SetSettingsRequest) (*pb.SetSettingsResponse, error) {
	if len(req.GetChanges()) == 0 {
		return nil, missing("key", "the setting name is missing")
	}
	if req.GetAll() {
		if _, err := v.setHere(&pb.SetSettingsRequest{Changes: req.GetChanges(), ValidateOnly: true, Everywhere: true}); err != nil {
			return nil, err
		}
	}
	local := &pb.SetSettingsRequest{Changes: req.GetChanges(), ValidateOnly: req.GetValidateOnly(), Everywhere: req.GetAll() || req.GetEverywhere()}
	set := func(_ context.Context, req *pb.SetSettingsRequest) (*pb.SetSettingsResponse, error) {
		changed, err := v.setHere(req)
		return &pb.SetSettingsResponse{Nodes: []*pb.NodeSettingsChanged{{Changes: changed}}}, toStatus(err)
	}
	answers, err := askNodes(ctx, v.s, target{node: req.GetNode(), all: req.GetAll()}, local, set)
	if err == nil && req.GetAll() && !req.GetValidateOnly() {
		err = toStatus(v.share(ctx, req.GetChanges()))
	}
	return &pb.SetSettingsResponse{Nodes: listChangedNodes(answers), Failures: fanout.ListFailures(answers)}, err
}

// setHere changes settings on this node, either all of them or none.
func (v settingService) setHere(req *pb.SetSettingsRequest) ([]*pb.SettingChanged, error) {
	var values []config.Override
	for _, c := range req.GetChanges() {
		values = append(values, config.Override{Key: c.GetKey(), Value: c.GetValue(), Everywhere: req.GetEverywhere()})
	}
	before, after, err := v.s.cfg.Settings.Set(values, req.GetValidateOnly())
	if err != nil {
		return nil, settingError(err)
	}
	var keys []string
	for _, o := range values {
		key, err := config.CanonicalKey(o.Key)
		if err != nil {
			return nil, settingError(err)
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	changed := v.reportChanges(before, after, keys, req.GetValidateOnly())
	for _, c := range changed {
		c.Unchanged = v.isAlreadySet(c.GetKey(), before, after)
	}
	return changed, nil
}

// isAlreadySet reports whether the value that a setting has after a change had been set before, and for the same nodes.
func (v settingService) isAlreadySet(key string, before, after *config.Config) bool {
	return slices.ContainsFunc(after.Overrides(), func(o config.Override) bool {
		return o.Key == key && slices.Contains(before.Overrides(), o) && (!o.Everywhere || v.s.cfg.Meta.View().Settings()[key] == o.Value)
	})
}

// share stores values in the metadata, so that they also apply on nodes that are down or join later, and after restarts.
func (v settingService) share(ctx context.Context, changes []*pb.SettingChange) error {
	set := make(map[string]string, len(changes))
	for _, c := range changes {
		key, err := config.CanonicalKey(c.GetKey())
		if err != nil {
			return settingError(err)
		}
		set[key] = c.GetValue()
	}
	return v.changeShared(ctx, set, nil)
}

// changeShared applies the result before it returns, because the caller's next command builds on it.
func (v settingService) changeShared(ctx context.Context, set map[string]string, drop []string) error {
	defer v.s.cfg.ApplySharedSettings()
	err := v.s.cfg.Meta.ChangeSettings(ctx, set, drop)
	if errors.Is(err, meta.ErrNoQuorum) {
		return fmt.Errorf("the change was applied only on the reachable nodes, and will be lost when those nodes restart; repeat the command later: %w",
			err)
	}
	return err
}

// ResetSettings removes values that were set at run time: those of single nodes (local), those of the cluster (global), or both.
func (v settingService) ResetSettings(ctx context.Context, req *pb.ResetSettingsRequest) (*pb.ResetSettingsResponse, error) {
	local := &pb.ResetSettingsRequest{App: req.GetApp(), Key: req.GetKey(), Local: req.GetLocal(), Global: req.GetGlobal(), DryRun: req.GetDryRun()}
	if !req.GetLocal() && !req.GetGlobal() { // one node cannot remove the cluster's settings, because they would return
		local.Local, local.Global = true, req.GetAll()
	}
	reset := func(_ context.Context, req *pb.ResetSettingsRequest) (*pb.ResetSettingsResponse, error) {
		changed, err := v.resetHere(req)
		return &pb.ResetSettingsResponse{Nodes: []*pb.NodeSettingsChanged{{Changes: changed}}}, toStatus(err)
	}
	answers, err := askNodes(ctx, v.s, target{node: req.GetNode(), all: req.GetAll()}, local, reset)
	if err == nil && req.GetAll() && local.GetGlobal() && !req.GetDryRun() {
		err = toStatus(v.unshare(ctx, req))
	}
	return &pb.ResetSettingsResponse{Nodes: listChangedNodes(answers), Failures: fanout.ListFailures(answers)}, err
}

// selectResetKeys returns a function that reports whether a reset applies to a setting. That is every setting, unless the request
// has a key or an app.
func selectResetKeys(req *pb.ResetSettingsRequest) (isSelected func(key string) bool, err error) {
	named := ""
	if req.GetKey() != "" {
		if named, err = config.CanonicalKey(req.GetKey()); err != nil {
			return nil, settingError(err)
		}
	}
	return func(key string) bool {
		return (named == "" || key == named) && (req.GetApp() == "" || config.App(key) == req.GetApp())
	}, nil
}

func (v settingService) resetHere(req *pb.ResetSettingsRequest) ([]*pb.SettingChanged, error) {
	isSelected, err := selectResetKeys(req)
	if err := cmp.Or(err, checkApp(req.GetApp())); err != nil {
		return nil, err
	}
	isRemoved := func(o config.Override) bool {
		return isSelected(o.Key) && (o.Everywhere && req.GetGlobal() || !o.Everywhere && req.GetLocal())
	}
	before, after, err := v.s.cfg.Settings.Reset(isRemoved, req.GetDryRun())
	if err != nil {
		return nil, settingError(err)
	}
	var keys []string
	for _, o := range before.Overrides() {
		if isRemoved(o) {
			keys = append(keys, o.Key)
		}
	}
	return v.reportChanges(before, after, keys, req.GetDryRun()), nil
}

// unshare removes the selected values from the metadata.
func (v settingService) unshare(ctx context.Context, req *pb.ResetSettingsRequest) error {
	isSelected, err := selectResetKeys(req)
	if err != nil {
		return err
	}
	var drop []string
	for key := range v.s.cfg.Meta.View().Settings() {
		if isSelected(key) {
			drop = append(drop, key)
		}
	}
	if len(drop) == 0 {
		return nil
	}
	return v.changeShared(ctx, nil, drop)
}

// reportChanges describes the changes of some settings, and logs the new values. The audit line of the call has the caller.
func (v settingService) reportChanges(before, after *config.Config, keys []string, isDryRun bool) (changed []*pb.SettingChanged) {
	for _, key := range keys {
		s, _ := config.Lookup(key)
		c := &pb.SettingChanged{
			Key: key, Value: after.Show(key), Former: before.Show(key), Origin: after.Origin(key).String(), NewConnectionsOnly: s.Connect,
			Caution: config.DescribeAmbiguity(key, after.Show(key)),
		}
		if s.Status == config.NoEffect {
			c.Warning = s.Reason
		}
		if !isDryRun && c.GetValue() != c.GetFormer() {
			v.s.cfg.Log.Info("a setting was changed", "setting", key, "value", c.GetValue(), "former", c.GetFormer(), "origin", c.GetOrigin())
		}
		changed = append(changed, c)
	}
	return changed
}

func listChangedNodes[Resp interface {
	GetNodes() []*pb.NodeSettingsChanged
}](answers []fanout.Answer[Resp]) (nodes []*pb.NodeSettingsChanged) {
	for _, a := range answers {
		changes := cmp.Or(a.Value.GetNodes()...).GetChanges()
		nodes = append(nodes, &pb.NodeSettingsChanged{Node: a.Node, Changes: changes, Error: a.ErrorText(), Unreachable: isUnreachable(a.Err)})
	}
	return nodes
}

// settingError gives an error of the settings its reason.
func settingError(err error) error {
	reason := pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT
	switch {
	case errors.Is(err, config.ErrUnknown):
		reason = pb.ErrorReason_ERROR_REASON_SETTING_UNKNOWN
	case errors.Is(err, config.ErrRestart):
		reason = pb.ErrorReason_ERROR_REASON_SETTING_NEEDS_RESTART
	}
	return &apierror.Error{Reason: reason, Err: err}
}

func checkApp(app string) error {
	if app != "" && !slices.Contains(config.Apps(), app) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			fmt.Sprintf("there is no app %q: valid values are %v", app, config.Apps()), "argument", "app", "value", app)
	}
	return nil
}

func (v settingService) ShowSettings(ctx context.Context, req *pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
	local := &pb.ShowSettingsRequest{Keys: req.GetKeys(), App: req.GetApp()}
	answers, err := askNodes(ctx, v.s, target{node: req.GetNode(), all: req.GetAll()}, local, v.showOwnSettings)
	resp := &pb.ShowSettingsResponse{Failures: fanout.ListFailures(answers)}
	for _, a := range answers {
		resp.Nodes = append(resp.Nodes, &pb.NodeSettings{Node: a.Node, Settings: cmp.Or(a.Value.GetNodes()...).GetSettings(), Error: a.ErrorText()})
	}
	return resp, err
}

// showOwnSettings returns the named settings in their order, or all settings that have a value.
func (v settingService) showOwnSettings(_ context.Context, req *pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
	c, keys, app := v.s.cfg.Settings.Config(), req.GetKeys(), req.GetApp()
	if err := checkApp(app); err != nil {
		return nil, toStatus(err)
	}
	if len(keys) == 0 {
		keys = c.Keys()
	}
	own := &pb.NodeSettings{}
	for _, name := range keys {
		key, err := config.CanonicalKey(name)
		if err != nil {
			return nil, toStatus(settingError(err))
		}
		if app != "" && config.App(key) != app {
			continue
		}
		s, _ := config.Lookup(key)
		at := c.Origin(key)
		own.Settings = append(own.Settings, &pb.Setting{
			Key: name, Value: c.Show(key), App: config.App(key), Place: at.String(), Origin: originOf(at), Runtime: s.Runtime, Words: listWords(s),
		})
	}
	return &pb.ShowSettingsResponse{Nodes: []*pb.NodeSettings{own}}, nil
}

func listWords(s config.Setting) []string {
	if s.Type == config.TypeFlag {
		return append([]string{"on", "off"}, s.Words...)
	}
	return s.Words
}

func originOf(o config.Origin) pb.SettingOrigin {
	switch o.Kind {
	case config.FromDefault:
	case config.FromFile:
		return pb.SettingOrigin_SETTING_ORIGIN_FILE
	case config.FromEnvironment:
		return pb.SettingOrigin_SETTING_ORIGIN_ENVIRONMENT
	case config.FromFlag:
		return pb.SettingOrigin_SETTING_ORIGIN_FLAG
	case config.FromRuntime:
		if o.Everywhere {
			return pb.SettingOrigin_SETTING_ORIGIN_SET_ALL
		}
		return pb.SettingOrigin_SETTING_ORIGIN_SET
	}
	return pb.SettingOrigin_SETTING_ORIGIN_DEFAULT
}

func (v settingService) DescribeSettings(_ context.Context, req *pb.DescribeSettingsRequest) (*pb.DescribeSettingsResponse, error) {
	if len(req.GetKeys()) == 0 {
		return nil, missing("key", "the setting name is missing")
	}
	resp := &pb.DescribeSettingsResponse{}
	for _, key := range req.GetKeys() {
		text, err := v.s.cfg.Settings.Config().Describe(key)
		if err != nil {
			return nil, settingError(err)
		}
		resp.Settings = append(resp.Settings, &pb.SettingDescription{Key: key, Text: text})
	}
	return resp, nil
}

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
