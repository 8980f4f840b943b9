package broker

import (
	"log/slog"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// openFiles is how the files that the process may have open are shared out, so
// that clients cannot take those that message store, cluster and mqadmin need. 0
// is no bound.
type openFiles struct {
	limit int
	// clients is for connections of MQTT clients, requests for those of http and https listeners,
	// refusals for connections that are closed with a reason because there is no room.
	clients, requests, refusals int
	// admin is for the connections of each admin listener, store for tables of
	// the message store.
	admin, store int
}

// Files that are reserved from clients: keptFiles, and one in keptPart of all up to mostKept.
const (
	keptFiles = 128
	keptPart  = 16
	mostKept  = 4096
)

// shareFiles shares out limit files; 0 bounds nothing.
func shareFiles(limit int) openFiles {
	if limit <= 0 {
		return openFiles{}
	}
	kept := min(keptFiles+min(limit/keptPart, mostKept), limit/2)
	// The rest of the reserved files is for the metadata, the links of the cluster, logs and
	// plugins. They hardly ever need all of their shares at the same time.
	return openFiles{
		limit: limit, clients: limit - kept, requests: max(kept/8, 1), refusals: max(kept/8, 1), admin: max(kept/4, 1), store: max(kept/4, 1),
	}
}

// boundAdmin returns admin.max_connections, or less if the process has less.
func (f openFiles) boundAdmin(configured int) int {
	if f.admin == 0 {
		return configured
	}
	return min(configured, f.admin)
}

// warnIfTooLow logs a warning if the listeners' max_connections exceed what the open file limit allows.
func (f openFiles) warnIfTooLow(cfg *config.Config, log *logging.Logger) {
	configured, endless := 0, false
	for _, l := range cfg.Listeners() {
		if l.Cluster() || !l.MQTT() {
			continue
		}
		n := limit(l.MaxConnections)
		configured, endless = configured+min(n, 1<<30), endless || n == 0
	}
	switch {
	case f.limit == 0:
	case configured > f.clients:
		log.Warn("max_connections exceeds what the open file limit allows, so clients will be refused before max_connections "+
			"is reached; raise the limit (ulimit -n, LimitNOFILE=)",
			slog.Int("max_connections", configured), slog.Int("clients", f.clients), slog.Int("open_files", f.limit))
	case endless:
		log.Info("the open file limit determines the maximum number of clients", slog.Int("clients", f.clients), slog.Int("open_files", f.limit))
	}
}
