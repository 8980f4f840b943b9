package broker

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/admin/web"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// consoleDeps has the parts that the console needs.
type consoleDeps struct {
	cfg     *config.Config
	log     *logging.Logger
	metrics *metrics.Registry
	disk    vfs.FS
	keys    *apikey.Keyring
	signOn  *sso.Provider // may be nil
	servers *adminServers
	secret  func() [32]byte // see newConsoleSecret
	name    string
	peers   admin.Peers
}

// consoleLinks implements admin.Console.
type consoleLinks struct {
	cfg       *config.Config
	console   webConsole
	name      string
	listeners *listener.Manager
}

// CreateLink implements admin.Console.
func (c consoleLinks) CreateLink(id admin.Identity, dryRun bool) (string, time.Time, error) {
	origin := c.findURL()
	if origin == "" {
		return "", time.Time{}, apierror.New(pb.ErrorReason_ERROR_REASON_CONSOLE_OFF, c.name+" does not serve the web console on a TCP port")
	}
	target, expires, err := c.console.createLink(id, dryRun)
	if err != nil || dryRun {
		return "", expires, err
	}
	return origin + target, expires, nil
}

// DescribeConsole returns the lines that tell an operator where the web console is, if this node serves it.
func (b *Broker) DescribeConsole() []string {
	origin := b.consoleLinks.findURL()
	if origin == "" {
		return nil
	}
	return []string{"web console: " + origin + consoleurl.Path + " (to log in, run: mqadmin console)"}
}

// findURL returns the scheme, host and port at which a browser reaches the console, or "" if no listener serves it.
func (c consoleLinks) findURL() string {
	listeners := c.listeners.List()
	if set := c.cfg.String("console.url"); set != "" && slices.ContainsFunc(listeners, isServingConsole) {
		return strings.TrimSuffix(set, "/")
	}
	return findConsole(listeners, c.name)
}

func isServingConsole(l listener.Status) bool {
	return l.State == listener.Running && slices.Contains(l.Config.Modules, web.ModuleConsole)
}

// findConsole returns the scheme, host and port of a listener that serves the console, preferably with TLS, or "" if there is none.
func findConsole(listeners []listener.Status, nodeName string) string {
	var plain string
	for _, l := range listeners {
		if !isServingConsole(l) || l.Port == 0 {
			continue
		}
		host := l.Address
		if isWildcard(host) {
			_, named, _ := strings.Cut(nodeName, "@")
			host = cmp.Or(strings.Trim(named, "[]"), "127.0.0.1")
		}
		origin := string(l.Config.Type) + "://" + net.JoinHostPort(host, strconv.Itoa(l.Port))
		if l.Config.Type == listener.HTTPS {
			return origin
		}
		plain = cmp.Or(plain, origin)
	}
	return plain
}
