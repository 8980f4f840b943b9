package admin

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// Settings are those of this node.
type Settings interface {
	// Set gives settings other values, all or none.
	Set(ctx context.Context, r SetRequest) ([]SettingChanged, error)
	// Reset removes values that were set at run time.
	Reset(ctx context.Context, r ResetRequest) ([]SettingChanged, error)
	// Share makes values that every reachable member has hold on those that are
	// away or join later, and after restarts; Unshare ends that.
	Share(ctx context.Context, changes []Change) error
	Unshare(ctx context.Context, r ResetRequest) error
	// List returns settings: those named, in their order, or all that have a
	// value, of one app or of all ("").
	List(ctx context.Context, keys []string, app string) ([]Setting, error)
	// Describe returns the documentation of a setting and its value.
	Describe(ctx context.Context, key string) (string, error)
}

// Change is one setting and its new value, as in the file.
type Change struct{ Key, Value string }

// SetRequest has new values.
type SetRequest struct {
	Changes []Change
	// ValidateOnly: check and change nothing.
	ValidateOnly bool
	// Everywhere: every member gets them.
	Everywhere bool
}

// ResetRequest selects the values to remove: those set on single members, on every member, or both,
// and of all settings unless App or Key restricts it.
type ResetRequest struct {
	App, Key      string
	Local, Global bool
	DryRun        bool
}

// SettingChanged is the result of changing one setting.
type SettingChanged struct {
	Key, Value, Former, Origin string
	// NewConnectionsOnly: open connections keep the former value.
	NewConnectionsOnly bool
	// Warning is the reason why the setting has no effect; "" if it has.
	Warning string
	// Caution says how the value may have been misread, or is "".
	Caution string
	// IsUnchanged means that the setting had already been set to this value, for the same nodes.
	IsUnchanged bool
}

// Setting is a setting, its value and where that comes from.
type Setting struct {
	Key, Value, App, Place string
	Origin                 pb.SettingOrigin
	Runtime                bool
	Words                  []string
}

type settingService struct {
	pb.UnsafeSettingServiceServer // a new method must not compile until written
	s                             *Server
}

// SetSettings checks a change here before any other member is asked.
func (v settingService) SetSettings(ctx context.Context, req *pb.SetSettingsRequest) (*pb.SetSettingsResponse, error) {
	if len(req.GetChanges()) == 0 {
		return nil, missing("key", "the setting name is missing")
	}
	r := SetRequest{ValidateOnly: req.GetValidateOnly(), Everywhere: req.GetAll() || req.GetEverywhere()}
	for _, c := range req.GetChanges() {
		r.Changes = append(r.Changes, Change{Key: c.GetKey(), Value: c.GetValue()})
	}
	if req.GetAll() {
		check := r
		check.ValidateOnly = true
		if _, err := v.s.cfg.Settings.Set(ctx, check); err != nil {
			return nil, err
		}
	}
	answers, err := members[[]*pb.SettingChanged]{
		s: v.s,
		local: func(ctx context.Context) ([]*pb.SettingChanged, error) {
			changed, err := v.s.cfg.Settings.Set(ctx, r)
			return changedToProto(changed), toStatus(err)
		},
		remote: func(ctx context.Context, conn grpc.ClientConnInterface) ([]*pb.SettingChanged, error) {
			resp, err := pb.NewSettingServiceClient(conn).SetSettings(ctx, &pb.SetSettingsRequest{
				Changes: req.GetChanges(), ValidateOnly: r.ValidateOnly, Everywhere: r.Everywhere,
			})
			return firstChanges(resp.GetNodes()), err
		},
	}.ask(ctx, target{node: req.GetNode(), all: req.GetAll()})
	if err == nil && req.GetAll() && !req.GetValidateOnly() {
		err = toStatus(v.s.cfg.Settings.Share(ctx, r.Changes))
	}
	return &pb.SetSettingsResponse{Nodes: changedNodes(answers), Failures: fanout.ListFailures(answers)}, err
}

func (v settingService) ResetSettings(ctx context.Context, req *pb.ResetSettingsRequest) (*pb.ResetSettingsResponse, error) {
	r := ResetRequest{App: req.GetApp(), Key: req.GetKey(), Local: req.GetLocal(), Global: req.GetGlobal(), DryRun: req.GetDryRun()}
	if !r.Local && !r.Global { // the cluster's settings are not one member's to take back: they would return
		r.Local, r.Global = true, req.GetAll()
	}
	answers, err := members[[]*pb.SettingChanged]{
		s: v.s,
		local: func(ctx context.Context) ([]*pb.SettingChanged, error) {
			changed, err := v.s.cfg.Settings.Reset(ctx, r)
			return changedToProto(changed), toStatus(err)
		},
		remote: func(ctx context.Context, conn grpc.ClientConnInterface) ([]*pb.SettingChanged, error) {
			resp, err := pb.NewSettingServiceClient(conn).ResetSettings(ctx, &pb.ResetSettingsRequest{
				App: r.App, Key: r.Key, Local: r.Local, Global: r.Global, DryRun: r.DryRun,
			})
			return firstChanges(resp.GetNodes()), err
		},
	}.ask(ctx, target{node: req.GetNode(), all: req.GetAll()})
	if err == nil && req.GetAll() && !r.DryRun {
		err = toStatus(v.s.cfg.Settings.Unshare(ctx, r))
	}
	return &pb.ResetSettingsResponse{Nodes: changedNodes(answers), Failures: fanout.ListFailures(answers)}, err
}

func firstChanges(nodes []*pb.NodeSettingsChanged) []*pb.SettingChanged {
	if len(nodes) == 0 {
		return nil
	}
	return nodes[0].GetChanges()
}

func changedNodes(answers []fanout.Answer[[]*pb.SettingChanged]) []*pb.NodeSettingsChanged {
	var out []*pb.NodeSettingsChanged
	for _, a := range answers {
		out = append(out, &pb.NodeSettingsChanged{Node: a.Node, Changes: a.Value, Error: a.ErrorText(), Unreachable: isUnreachable(a.Err)})
	}
	return out
}

func changedToProto(changes []SettingChanged) []*pb.SettingChanged {
	var out []*pb.SettingChanged
	for _, c := range changes {
		out = append(out, &pb.SettingChanged{
			Key: c.Key, Value: c.Value, Former: c.Former, Origin: c.Origin, NewConnectionsOnly: c.NewConnectionsOnly, Warning: c.Warning,
			Unchanged: c.IsUnchanged, Caution: c.Caution,
		})
	}
	return out
}

func (v settingService) ShowSettings(ctx context.Context, req *pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
	answers, err := members[[]*pb.Setting]{
		s: v.s,
		local: func(ctx context.Context) ([]*pb.Setting, error) {
			list, err := v.s.cfg.Settings.List(ctx, req.GetKeys(), req.GetApp())
			return settingsToProto(list), toStatus(err)
		},
		remote: func(ctx context.Context, conn grpc.ClientConnInterface) ([]*pb.Setting, error) {
			resp, err := pb.NewSettingServiceClient(conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: req.GetKeys(), App: req.GetApp()})
			if err != nil || len(resp.GetNodes()) == 0 {
				return nil, err
			}
			return resp.GetNodes()[0].GetSettings(), nil
		},
	}.ask(ctx, target{node: req.GetNode(), all: req.GetAll()})
	resp := &pb.ShowSettingsResponse{Failures: fanout.ListFailures(answers)}
	for _, a := range answers {
		resp.Nodes = append(resp.Nodes, &pb.NodeSettings{Node: a.Node, Settings: a.Value, Error: a.ErrorText()})
	}
	return resp, err
}

func settingsToProto(list []Setting) []*pb.Setting {
	out := make([]*pb.Setting, len(list))
	for i, s := range list {
		out[i] = &pb.Setting{
			Key: s.Key, Value: s.Value, Origin: s.Origin, Place: s.Place, Runtime: s.Runtime, App: s.App, Words: s.Words,
		}
	}
	return out
}

func (v settingService) DescribeSettings(ctx context.Context, req *pb.DescribeSettingsRequest) (*pb.DescribeSettingsResponse, error) {
	if len(req.GetKeys()) == 0 {
		return nil, missing("key", "the setting name is missing")
	}
	resp := &pb.DescribeSettingsResponse{}
	for _, key := range req.GetKeys() {
		text, err := v.s.cfg.Settings.Describe(ctx, key)
		if err != nil {
			return nil, err
		}
		resp.Settings = append(resp.Settings, &pb.SettingDescription{Key: key, Text: text})
	}
	return resp, nil
}
