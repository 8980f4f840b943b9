//go:build !mqadmin_minimal

package broker

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// webConsole has the parts of the console that all listeners share.
type webConsole struct {
	consoleDeps
	charts     *console.Recorder
	links      *console.Links
	operations *console.Operations
}

func newWebConsole(d consoleDeps) webConsole {
	file := chartFile{d.disk, filepath.Join(d.cfg.String("data_dir"), "console-charts")}
	charts := console.NewRecorder(file, d.log.With("part", "console"))
	charts.Peers = d.peers
	return webConsole{
		consoleDeps: d, charts: charts, operations: console.NewOperations(d.name, d.peers),
		links: console.NewLinks(d.cfg.Duration("console.link_lifetime"), d.cfg.Int("console.max_links"), d.metrics),
	}
}

// newPages returns the console for a listener with some modules. Only a minimal build returns an error.
func (c webConsole) newPages(modules []web.Module) (http.Handler, error) {
	if slices.ContainsFunc(modules, isConsoleModule) {
		c.charts.Enable()
		c.operations.Wake()
	}
	return console.New(console.Config{
		Keys: c.keys, Links: c.links, Operations: c.operations,
		IsOpen: slices.Contains(modules, web.Module{Name: web.ModuleConsole}), Recorder: c.charts,
		Secret: c.secret, MaxAge: c.cfg.Duration("console.login_lifetime"), SignOn: c.signOn, URL: strings.TrimSuffix(c.cfg.String("console.url"), "/"),
		OnLogin: func(id admin.Identity, remote, route string) { c.servers.http.AuditLogin(id, remote, route) },
		Connect: c.servers.connectIdentity, OnRefused: func(r admin.Refusal) { c.servers.http.AuditRefusal(r) }, Logger: c.log.With("part", "console"),
	}), nil
}

func (c webConsole) createLink(id admin.Identity, dryRun bool) (target string, expires time.Time, err error) {
	return c.links.Create(id, dryRun)
}

func (c webConsole) registerGRPC(r grpc.ServiceRegistrar) {
	console.RegisterGRPC(r, c.operations, c.charts)
}

// run collects the data for the charts and shares the long actions until ctx ends, and then stops those of this node. It does nothing
// unless a listener of some node serves the console.
func (c webConsole) run(ctx context.Context) {
	defer c.operations.Close()
	var sharing sync.WaitGroup
	defer sharing.Wait()
	sharing.Go(func() {
		c.operations.Run(ctx, c.servers.http.Connect(admin.Identity{Name: "console", Role: pb.Role_ROLE_ADMIN}, nil))
	})
	c.charts.Run(ctx, c.servers.http.Connect(admin.Identity{Name: admin.ChartRecorder, Role: pb.Role_ROLE_VIEWER}, nil))
}

// chartFile implements console.File with a file in the data directory.
type chartFile struct {
	disk vfs.FS
	path string
}

// Read implements console.File.
func (f chartFile) Read() ([]byte, error) { return atomicfile.Read(f.disk, f.path) }

// Write implements console.File.
func (f chartFile) Write(content []byte) error {
	return atomicfile.Replace(f.disk, f.path, content)
}
