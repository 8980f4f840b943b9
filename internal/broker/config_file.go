package broker

import (
	"errors"
	"slices"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
)

// configFile implements admin.ConfigFile.
type configFile struct{ b *Broker }

func (c configFile) read() (*config.Config, error) {
	if c.b.reread == nil {
		return nil, errors.New("this node was started without a configuration file")
	}
	next, err := c.b.reread()
	if err != nil {
		return nil, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INVALID_FILE, Err: err}
	}
	return next, nil
}

// Diff implements admin.ConfigFile.
func (c configFile) Diff() ([]*pb.FileDifference, error) {
	if c.b.reread == nil { // a program has given the settings, and no file can differ from them
		return nil, nil
	}
	next, err := c.read()
	if err != nil {
		return nil, err
	}
	return c.compare(next), nil
}

func (c configFile) compare(file *config.Config) (out []*pb.FileDifference) {
	live := c.b.live.Config()
	for _, key := range slices.Compact(slices.Sorted(slices.Values(append(live.Keys(), file.Keys()...)))) {
		if live.String(key) == file.String(key) {
			continue
		}
		d := &pb.FileDifference{Key: key, Node: c.b.name, Value: live.Show(key), FileValue: file.Show(key), Needs: "reload"}
		switch s, _ := config.Lookup(key); {
		case live.Origin(key).Everywhere:
			d.Needs = "reset --global"
		case live.Origin(key).Kind == config.FromRuntime:
			d.Needs = "reset"
		case key == config.CookieKey:
			d.Needs = "cookie rotate"
		case !s.Runtime:
			d.Needs = "restart"
		}
		out = append(out, d)
	}
	return out
}

// Reload implements admin.ConfigFile.
func (c configFile) Reload(dryRun bool) (*pb.ReloadConfigResponse, error) {
	next, err := c.read()
	if err != nil {
		return nil, err
	}
	resp := &pb.ReloadConfigResponse{DryRun: dryRun}
	for _, d := range c.compare(next) {
		if d.GetNeeds() == "reload" {
			resp.Applied = append(resp.Applied, d)
		} else {
			resp.Pending = append(resp.Pending, d)
		}
	}
	if dryRun {
		return resp, nil
	}
	if _, err := c.b.live.Reread(next); err != nil {
		return nil, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INVALID_FILE, Err: err}
	}
	if err := c.b.reloadFiles(); err != nil {
		resp.FileError = err.Error()
	}
	return resp, nil
}
