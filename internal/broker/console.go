//go:build !mqadmin_minimal

package broker

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// webConsole has the parts of the console that all listeners share.
type webConsole struct {
	b      *Broker
	charts *console.Recorder
	links  *console.Links
}

func newWebConsole(b *Broker) webConsole {
	return webConsole{
		b: b, charts: console.NewRecorder(chartFile{b}, b.log.With("part", "console")),
		links: console.NewLinks(b.cfg.Duration("console.link_lifetime"), b.cfg.Int("console.max_links"), b.metrics),
	}
}

// newPages returns the console for a listener with some modules. Only a minimal build returns an error.
func (c webConsole) newPages(modules []web.Module) (http.Handler, error) {
	b := c.b
	if slices.ContainsFunc(modules, isConsoleModule) {
		c.charts.Enable()
	}
	return console.New(console.Config{
		Keys: b.keys, Links: c.links, IsOpen: slices.Contains(modules, web.Module{Name: web.ModuleConsole}), Recorder: c.charts,
		Secret: b.consoleSecret, MaxAge: b.cfg.Duration("console.login_lifetime"), SignOn: b.signOn, URL: strings.TrimSuffix(b.cfg.String("console.url"), "/"),
		Connect: b.connectIdentity, OnRefused: func(r admin.Refusal) { b.httpAdmin.AuditRefusal(r) }, Logger: b.log.With("part", "console"),
	}), nil
}

func (c webConsole) createLink(id admin.Identity, dryRun bool) (target string, expires time.Time, err error) {
	return c.links.Create(id, dryRun)
}

// recordCharts collects the data for the charts until ctx ends. It does nothing unless a listener serves the console.
func (c webConsole) recordCharts(ctx context.Context) {
	c.charts.Run(ctx, c.b.httpAdmin.Connect(admin.Identity{Name: admin.ChartRecorder, Role: pb.Role_ROLE_VIEWER}, nil))
}

// chartFile implements console.File with a file in the data directory.
type chartFile struct{ b *Broker }

func (f chartFile) path() string { return filepath.Join(f.b.cfg.String("data_dir"), "console-charts") }

// Read implements console.File.
func (f chartFile) Read() ([]byte, error) { return atomicfile.Read(f.b.sys.Disk.FS(), f.path()) }

// Write implements console.File.
func (f chartFile) Write(content []byte) error {
	return atomicfile.Replace(f.b.sys.Disk.FS(), f.path(), content)
}
