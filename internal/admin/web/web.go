// Package web serves the endpoints of listener.http and listener.https: Prometheus metrics, health checks for
// load balancers and orchestrators, the status page, and the HTTP APIs. Their paths and texts are compatible
// with VerneMQ. The package contains no broker logic; the interfaces below provide health, metrics and
// commands.
package web

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Readiness says whether this node can serve.
type Readiness interface {
	// Node returns why this node cannot serve, such as "Node has not joined
	// cluster"; nothing if it can. Other nodes' troubles are not among them.
	Node() []string
	// Listeners returns all listeners of this node.
	Listeners() []Listener
	// Offline returns the names of the members that are down.
	Offline() []string
}

// Metrics writes the metrics for /metrics. Implemented by metrics.Registry.
type Metrics interface {
	Samples() []metrics.Sample
}

// Status collects /status.json; it may ask other nodes, until ctx ends, and
// leaves out those that do not answer. The serving node comes first.
type Status interface {
	Nodes(ctx context.Context) []NodeStatus
}

// Listener is one listener in health and status.
type Listener struct {
	// Type is mqtt, mqtts, mqttws, mqttwss, vmq, vmqs, http or https.
	Type string `json:"type"`
	// Status is running, suspended or stopped.
	Status     string `json:"status"`
	Address    string `json:"ip"`
	Port       int    `json:"port"`
	Mountpoint string `json:"mountpoint"`
	// MaxConnections is 0 for no limit.
	MaxConnections int `json:"max_conns"`
}

// NodeStatus is one node in /status.json: the rows of node status, absolute
// counts, and its listeners.
type NodeStatus struct {
	Name           string `json:"-"`
	Online         int64  `json:"num_online"`
	Offline        int64  `json:"num_offline"`
	MessagesIn     int64  `json:"msg_in"`
	MessagesOut    int64  `json:"msg_out"`
	QueueIn        int64  `json:"queue_in"`
	QueueOut       int64  `json:"queue_out"`
	QueueDrop      int64  `json:"queue_drop"`
	QueueUnhandled int64  `json:"queue_unhandled"`
	Queued         int64  `json:"num_queued"`
	Subscriptions  int64  `json:"num_subscriptions"`
	Retained       int64  `json:"num_retained"`
	MatchesLocal   int64  `json:"matches_local"`
	MatchesRemote  int64  `json:"matches_remote"`
	Version        string `json:"version"`
	// Members is this node's view: which members it reaches.
	Members   map[string]bool `json:"-"`
	Listeners []Listener      `json:"listeners"`
}

// MarshalJSON adds mystatus, which VerneMQ's status page reads as a list of one
// object.
func (n NodeStatus) MarshalJSON() ([]byte, error) {
	type plain NodeStatus // without this method
	members := n.Members
	if members == nil {
		members = map[string]bool{}
	}
	if n.Listeners == nil {
		n.Listeners = []Listener{}
	}
	return json.Marshal(struct {
		plain
		MyStatus []map[string]bool `json:"mystatus"`
	}{plain(n), []map[string]bool{members}})
}

// Modules that an HTTP listener may serve, in VerneMQ's names.
const (
	ModuleMetrics = "vmq_metrics_http"
	ModuleHealth  = "vmq_health_http"
	ModuleStatus  = "vmq_status_http"
	// ModuleCommands runs lines of vmq-admin, ModuleClients looks up single clients.
	ModuleCommands = "vmq_http_mgmt_api"
	ModuleClients  = "vmq_http_v2_api"
	ModulePublish  = "vmq_http_pub"
	// ModuleREST is the admin API as REST; VerneMQ has none.
	ModuleREST = "rest_api"
	// ModuleConsole are the pages of the web console.
	ModuleConsole = "console"
)

// Module is one part of the pages that a listener serves.
type Module struct {
	Name string
	// APIKey demands a key of the module's scope with each request.
	APIKey bool
}

// Config has the collaborators of the pages. Without Status, Connect, Commands or Publish their
// pages are missing.
type Config struct {
	// Node is the node name, the first label of every metric.
	Node string
	// Namespace is put before the name of every metric; empty for none.
	Namespace string
	Readiness Readiness
	Metrics   Metrics
	Status    Status
	// StallError returns why the process has to be restarted, or nil; optional.
	StallError func() error
	// Connect returns the admin API for the sender of a request, whose address is remote,
	// host:port.
	Connect  func(c Caller, remote string) grpc.ClientConnInterface
	Commands Commands
	// Publish accepts a message, or returns one of the errors of Publication.
	Publish func(ctx context.Context, p *Publication) (session.Receipt, error)
	// Console serves the web console, where people log in by themselves; nil: there is none.
	Console http.Handler
	// Modules are served. Unknown ones are ignored.
	Modules []Module
	// Keys check API keys. With nil all pages that need one are refused.
	Keys Keys
	// OnRefused is called for requests that are refused before they reach the admin API; optional. route is
	// the method and path without their arguments.
	OnRefused func(c Caller, remote, route string, reason error)
	// Registry counts requests; optional.
	Registry *metrics.Registry
	Logger   *slog.Logger
}

// Limits of single pages.
const (
	statusTimeout = 5 * time.Second
	maxScrapes    = 4
)

// Handler serves the pages.
func Handler(c Config) (http.Handler, error) {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	h := &handler{Config: c, count: newCounters(c.Registry), bodies: map[string]int64{}}
	mux := http.NewServeMux()
	for _, known := range h.modules() {
		i := slices.IndexFunc(c.Modules, func(m Module) bool { return m.Name == known.name })
		if i < 0 {
			continue
		}
		routes, err := known.routes()
		if err != nil {
			return nil, err
		}
		if known.maxBody > 0 {
			h.bodies[known.path] = known.maxBody
		}
		for pattern, page := range routes {
			if c.Modules[i].APIKey && known.scope != "" {
				page = h.withKey(known.scope, page)
			}
			if known.api {
				page = h.refuseOtherSites(page)
			}
			if strings.Contains(pattern, " ") {
				mux.Handle(pattern, page)
				continue
			}
			mux.Handle("GET "+pattern, page) // HEAD is among them
			if known.name == ModuleHealth {
				mux.Handle("OPTIONS "+pattern, page) // the default method of HAProxy's check
			}
		}
	}
	return site{h.withGuards(mux)}, nil
}

// module is a part of the pages that listeners serve.
type module struct {
	name string
	// scope is that of the API keys; empty for a module that asks for them itself.
	scope string
	// routes are its pages by path, which take GET, or by method and path.
	routes func() (map[string]http.Handler, error)
	// api: it is for scripts, not for browsers.
	api bool
	// maxBody is the largest size in bytes of a request whose path begins with path.
	path    string
	maxBody int64
}

func (h *handler) consoleRoutes() (map[string]http.Handler, error) {
	if h.Console == nil {
		return nil, nil
	}
	return map[string]http.Handler{
		"GET " + strings.TrimSuffix(consoleurl.Path, "/"): h.Console, "GET " + consoleurl.Path: h.Console, "POST " + consoleurl.Path: h.Console,
		"GET /{$}": http.RedirectHandler(consoleurl.Path, http.StatusSeeOther),
	}, nil
}

func (h *handler) modules() []module {
	return []module{
		{name: ModuleMetrics, scope: "metrics", routes: h.metricsRoutes},
		{name: ModuleHealth, scope: "health", routes: h.healthRoutes},
		{name: ModuleStatus, scope: "status", routes: h.statusRoutes},
		{name: ModuleCommands, scope: "mgmt", routes: h.commandRoutes, api: true},
		{name: ModuleClients, scope: "api2", routes: h.clientRoutes, api: true},
		{name: ModulePublish, scope: "httppub", routes: h.publishRoutes, api: true, path: publishPath, maxBody: maxPublish},
		{name: ModuleREST, scope: "mgmt", routes: h.restRoutes, api: true, path: restPath, maxBody: rest.MaxBody},
		{name: ModuleConsole, routes: h.consoleRoutes, path: consoleurl.Path, maxBody: consoleurl.MaxBody},
	}
}

func (h *handler) metricsRoutes() (map[string]http.Handler, error) {
	registry := prometheus.NewRegistry()
	if err := registry.Register(&collector{node: h.Node, namespace: h.Namespace, metrics: h.Metrics}); err != nil {
		return nil, fmt.Errorf("registering metrics: %w", err)
	}
	return map[string]http.Handler{"/metrics": withDigits(promhttp.HandlerFor(nodeFirst(registry), promhttp.HandlerOpts{
		ErrorLog:            promLog{h.Logger},
		ErrorHandling:       promhttp.ContinueOnError, // one bad sample hides no other
		MaxRequestsInFlight: maxScrapes,
		DisableCompression:  true,
	}))}, nil
}

func (h *handler) healthRoutes() (map[string]http.Handler, error) {
	return map[string]http.Handler{
		"/health":                        http.HandlerFunc(h.health),
		"/health/ping":                   http.HandlerFunc(h.ping),
		"/health/listeners":              http.HandlerFunc(h.listeners),
		"/health/listeners_full_cluster": http.HandlerFunc(h.cluster),
	}, nil
}

func (h *handler) statusRoutes() (map[string]http.Handler, error) {
	if h.Status == nil {
		return nil, nil
	}
	routes := pageRoutes()
	routes["/status.json"] = http.HandlerFunc(h.status)
	return routes, nil
}

type handler struct {
	Config
	count  counters
	bodies map[string]int64 // largest sizes of requests by the beginning of their paths
}

// ping fails only if the process has to be restarted.
func (h *handler) ping(w http.ResponseWriter, _ *http.Request) {
	var reasons []string
	if h.StallError != nil && h.StallError() != nil {
		reasons = []string{"A restart is needed"}
	}
	h.answer(w, "reasons", reasons)
}

// health fails when this node cannot serve or a listener is not running; not
// when other nodes are down.
func (h *handler) health(w http.ResponseWriter, _ *http.Request) {
	h.answer(w, "reasons", append(h.Readiness.Node(), h.notRunning()...))
}

// listeners fails when a listener is not running.
func (h *handler) listeners(w http.ResponseWriter, _ *http.Request) {
	h.answer(w, "reason", h.notRunning())
}

// cluster fails when a member is down or a listener here is not running.
func (h *handler) cluster(w http.ResponseWriter, _ *http.Request) {
	var reasons []string
	if len(h.Readiness.Offline()) > 0 {
		reasons = append(reasons, "At least one node is offline")
	}
	h.answer(w, "reasons", append(reasons, h.notRunning()...))
}

// notRunning returns the reason if some listener is not running.
func (h *handler) notRunning() []string {
	var types []string
	for _, l := range h.Readiness.Listeners() {
		if l.Status != "running" && !slices.Contains(types, l.Type) {
			types = append(types, l.Type)
		}
	}
	if len(types) == 0 {
		return nil
	}
	slices.Sort(types)
	return []string{"Listeners are not ready: [" + strings.Join(types, ",") + "]"}
}

// answer writes OK, or the reasons under VerneMQ's key for that page: a list
// for "reasons", one text for "reason".
func (h *handler) answer(w http.ResponseWriter, key string, reasons []string) {
	if len(reasons) == 0 {
		h.write(w, http.StatusOK, map[string]any{"status": "OK"})
		return
	}
	var value any = reasons
	if key == "reason" {
		value = strings.Join(reasons, "; ")
	}
	h.write(w, http.StatusServiceUnavailable, map[string]any{"status": "DOWN", key: value})
}

// status writes a list of one object, node name → node.
func (h *handler) status(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), statusTimeout)
	defer cancel()
	h.write(w, http.StatusOK, []byNode{h.Status.Nodes(ctx)})
}

// byNode writes nodes as an object in their order, which a map would lose.
type byNode []NodeStatus

// MarshalJSON writes the object.
func (nodes byNode) MarshalJSON() ([]byte, error) {
	b := []byte{'{'}
	for i, n := range nodes {
		if i > 0 {
			b = append(b, ',')
		}
		name, err := json.Marshal(n.Name)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(n)
		if err != nil {
			return nil, err
		}
		b = append(append(append(b, name...), ':'), value...)
	}
	return append(b, '}'), nil
}

// write sends v as JSON.
func (h *handler) write(w http.ResponseWriter, code int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		h.Logger.Error("cannot encode an HTTP response", "error", err)
		http.Error(w, "internal error", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(append(b, '\n'))
}

// promLog gives promhttp's errors to slog.
type promLog struct{ log *slog.Logger }

// Println logs an error of a scrape.
func (p promLog) Println(v ...any) {
	p.log.Error("cannot export metrics", "error", strings.TrimSpace(fmt.Sprintln(v...)))
}

// page is the status page. It draws the data of /status.json.
//
//go:embed page
var page embed.FS

// pageRoutes serves the status page.
func pageRoutes() map[string]http.Handler {
	out := map[string]http.Handler{}
	for url, file := range map[string]string{
		"/status": "status.html", "/status/status.js": "status.js", "/status/status.css": "status.css",
	} {
		out[url] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.ServeFileFS(w, r, page, path.Join("page", file))
		})
	}
	return out
}
