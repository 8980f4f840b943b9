package broker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/base/watch"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// reloader reloads the configuration file and the files that it names. It implements admin.ConfigFile.
type reloader struct {
	live    *config.Live
	log     *logging.Logger
	reread  func() (*config.Config, error)
	name    string
	audit   *audit.Log
	plugins *pluginHost
	secrets *secretSet
}

func (r reloader) read() (*config.Config, error) {
	if r.reread == nil {
		return nil, errors.New("this node was started without a configuration file")
	}
	next, err := r.reread()
	if err != nil {
		return nil, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INVALID_FILE, Err: err}
	}
	return next, nil
}

// Diff implements admin.ConfigFile.
func (r reloader) Diff() ([]*pb.FileDifference, error) {
	if r.reread == nil { // a program has given the settings, and no file can differ from them
		return nil, nil
	}
	next, err := r.read()
	if err != nil {
		return nil, err
	}
	return r.compare(next), nil
}

func (r reloader) compare(file *config.Config) (out []*pb.FileDifference) {
	live := r.live.Config()
	for _, key := range slices.Compact(slices.Sorted(slices.Values(append(live.Keys(), file.Keys()...)))) {
		if live.String(key) == file.String(key) {
			continue
		}
		d := &pb.FileDifference{Key: key, Node: r.name, Value: live.Show(key), FileValue: file.Show(key), Needs: "reload"}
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
func (r reloader) Reload(dryRun bool) (*pb.ReloadConfigResponse, error) {
	next, err := r.read()
	if err != nil {
		return nil, err
	}
	resp := &pb.ReloadConfigResponse{DryRun: dryRun}
	for _, d := range r.compare(next) {
		if d.GetNeeds() == "reload" {
			resp.Applied = append(resp.Applied, d)
		} else {
			resp.Pending = append(resp.Pending, d)
		}
	}
	if dryRun {
		return resp, nil
	}
	if _, err := r.live.Reread(next); err != nil {
		return nil, &apierror.Error{Reason: pb.ErrorReason_ERROR_REASON_INVALID_FILE, Err: err}
	}
	if err := r.reloadFiles(); err != nil {
		resp.FileError = err.Error()
	}
	return resp, nil
}

// reloadAll implements Broker.Reload.
func (r reloader) reloadAll() {
	if err := errors.Join(r.log.Reopen(), r.reopenAudit()); err != nil {
		r.log.Error("log files could not be reopened", "error", err)
	}
	r.rereadFile()
	_ = r.reloadFiles() // the error was logged
}

func (r reloader) reopenAudit() error {
	if r.audit == nil {
		return nil
	}
	return r.audit.Reopen()
}

// reloadFiles reloads certificates, password files and ACL files.
func (r reloader) reloadFiles() error {
	err := r.secrets.reload()
	for _, p := range r.plugins.all() {
		err = errors.Join(err, p.Reload())
	}
	if err != nil {
		r.log.Warn("some files could not be reloaded; their previous contents remain in use")
		return err
	}
	r.log.Info("files were reloaded")
	return nil
}

// rereadFile applies every setting of the file that needs no restart.
func (r reloader) rereadFile() {
	if r.reread == nil {
		return
	}
	next, err := r.reread()
	var restart []string
	if err == nil {
		restart, err = r.live.Reread(next)
	}
	if err != nil {
		r.log.Error("cannot reload the configuration; the previous configuration remains in use", "error", err)
		return
	}
	if i := slices.Index(restart, config.CookieKey); i >= 0 {
		restart = slices.Delete(restart, i, i+1)
		r.log.Warn("distributed_cookie has changed; change it on all nodes, then run: mqadmin cookie rotate")
	}
	if len(restart) > 0 {
		r.log.Warn("some changed settings in the configuration file take effect only after a restart", "settings", strings.Join(restart, ", "))
	}
}

// watchedFiles returns the files that are reloaded when they change.
func (r reloader) watchedFiles() []watch.Source {
	var out []watch.Source
	for _, p := range r.plugins.all() {
		reload := func() { _ = p.Reload() } // logged, and shown by a gauge
		if follower, ok := p.(plugin.FileFollower); ok {
			reload = follower.OnFileChanged
		}
		if files := p.Files(); len(files) > 0 {
			out = append(out, watch.Source{Files: files, Reload: reload})
		}
	}
	return append(out, watch.Source{Files: r.secrets.listFiles(), Reload: func() { _ = r.secrets.reload() }}) // as above
}

// fileWatch reloads files when they change.
type fileWatch struct {
	watcher atomic.Pointer[watch.Watcher] // nil until start
}

// start watches the files of list until ctx ends.
func (f *fileWatch) start(ctx context.Context, group *errgroup.Group, list func() []watch.Source, log *slog.Logger) {
	f.watcher.Store(watch.New(list, log))
	for _, s := range list() { // changed after they were read and before they were watched
		s.Reload()
	}
	group.Go(func() error { f.watcher.Load().Run(ctx); return nil })
}

// refresh updates the watched files after plugins or listeners have changed.
func (f *fileWatch) refresh() {
	if w := f.watcher.Load(); w != nil {
		w.Refresh()
	}
}
