package broker

import (
	"context"
	"path/filepath"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// recordCharts collects the data for the console's charts until ctx ends. It does nothing unless a listener serves the console.
func (b *Broker) recordCharts(ctx context.Context) {
	b.charts.Run(ctx, b.httpAdmin.Connect(admin.Identity{Name: admin.ChartRecorder, Role: pb.Role_ROLE_VIEWER}, nil))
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
