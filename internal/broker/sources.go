package broker

import (
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// sourceFile implements peer.Sources. Each line has the id of a member and an IP address. The file is only a hint, because a
// handshake confirms an address before it is used.
type sourceFile struct {
	cfg *config.Config
	log *logging.Logger
	sys *System
}

func (f sourceFile) path() string {
	return filepath.Join(f.cfg.String("data_dir"), metaDir, "member-addresses")
}

// Load returns the saved addresses. It skips invalid lines, and treats an unreadable file as empty.
func (f sourceFile) Load() map[message.NodeID]netip.Addr {
	text, _ := atomicfile.Read(f.sys.Disk.FS(), f.path())
	sources := map[message.NodeID]netip.Addr{}
	for line := range strings.Lines(string(text)) {
		node, address, _ := strings.Cut(strings.TrimSpace(line), " ")
		id, idErr := message.ParseNodeID(node)
		if source, err := netip.ParseAddr(address); err == nil && idErr == nil {
			sources[id] = source
		}
	}
	return sources
}

// Save logs an error.
func (f sourceFile) Save(sources map[message.NodeID]netip.Addr) {
	var text []byte
	for _, id := range slices.Sorted(maps.Keys(sources)) {
		text = fmt.Appendln(text, id, sources[id])
	}
	if err := atomicfile.Replace(f.sys.Disk.FS(), f.path(), text); err != nil {
		f.log.Warn("could not save the IP addresses of the other members; after a restart, this node depends on DNS to find them", "error", err)
	}
}
