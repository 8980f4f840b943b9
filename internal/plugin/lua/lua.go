// Package lua runs VerneMQ's Lua scripts for the plugin vmq_diversity. A script lists its hook functions in a global
// table. The functions can authorize and observe clients and modify their packets, using the same modules as in VerneMQ.
//
// Each script has one or more interpreters, called states (package vm). A state runs one call at a time, and further
// calls wait in a queue of limited size. If a script fails, the error is logged with file and line and the operation is
// refused, because the script might have refused it.
package lua

import (
	"context"
	"crypto/cipher"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// Name is that of the plugin in settings, logs and metrics.
const Name = "vmq_diversity"

// Errors of Load, Reload and Unload.
var (
	// ErrLoaded: the script is loaded.
	ErrLoaded = errors.New("script is already loaded")
	// ErrNotLoaded: there is no such script.
	ErrNotLoaded = errors.New("script is not loaded")
	// ErrScript: the script has a mistake.
	ErrScript = errors.New("script cannot be used")
)

// Config are the settings. They count for scripts that are loaded from then on.
type Config struct {
	// Folder is the directory in which require looks for modules.
	Folder string
	// States of a script that does not say num_states, and whether they are kept from call
	// to call if it does not say keep_state.
	States    int
	KeepState bool
	// Timeout is how long a call may take, the wait for a state included.
	Timeout time.Duration
	// Waiting is how many calls of a script may wait for a state.
	Waiting int
	// Memory is how many bytes a state may hold.
	Memory int64
	// BcryptCost is that of bcrypt.gen_salt.
	BcryptCost int
}

// Sessions has the operations of scripts on clients of this node.
type Sessions interface {
	// Disconnect ends the connection; with cleanup its session, too. It reports whether
	// there was one.
	Disconnect(ctx context.Context, id message.SessionID, cleanup bool) (bool, error)
	// Reauthorize asks the hooks again about the subscriptions of a client.
	Reauthorize(ctx context.Context, id message.SessionID, username string) error
}

// Options are the settings and collaborators of the plugin; all but Rights may be zero.
type Options struct {
	Logger  *slog.Logger
	Metrics *metrics.Registry
	// Rights are those that auth_cache writes.
	Rights   *rights.Cache
	Sessions Sessions
	// Modules are further ones by name, each a loader that pushes its table. Their
	// functions may wait: L.Context ends with the call.
	Modules map[string]gopher.LGFunction
	// Changed is called when hooks have come or gone: the host asks Uses again.
	Changed func()
	// Transport is for the module http. Without it, the Engine has its own. Close closes its idle connections.
	Transport http.RoundTripper
}

// Engine has the scripts. Its methods that are named after hooks are for a hook.Registry.
type Engine struct {
	log        *slog.Logger
	o          Options
	config     atomic.Pointer[Config]
	kv         store
	http       *http.Client
	obfuscator cipher.AEAD
	table      atomic.Pointer[table]
	behind     atomic.Pointer[behind]
	// cached is set once a script has put rights into the cache, which then decides without any hook of a script.
	cached    atomic.Bool
	cachedSet sync.Once
	count     struct{ calls, errors, refused *metrics.Counter }
	// life ends with Close, and with it the rights that a script has given to clients other than
	// its caller.
	life context.Context
	end  context.CancelFunc

	mu      sync.Mutex // guards scripts and changes of table
	scripts []*script
}

// table has the scripts of each hook in the order in which they are asked. It is replaced,
// never changed.
type table [vernemq.HookCount][]*script

// New returns an Engine without scripts.
func New(c Config, o Options) *Engine {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Changed == nil {
		o.Changed = func() {}
	}
	if o.Rights == nil {
		o.Rights = rights.New()
	}
	if o.Transport == nil {
		o.Transport = newTransport()
	}
	e := &Engine{log: o.Logger.With("plugin", Name), o: o, http: newClient(o.Transport), obfuscator: newObfuscator()}
	e.life, e.end = context.WithCancel(context.Background())
	e.cached.Store(o.Rights.Len() > 0) // from before the plugin was turned off
	e.config.Store(&c)
	e.table.Store(&table{})
	e.behind.Store(&behind{})
	e.count.calls = o.Metrics.Counter("script_calls", "Calls of hooks in Lua scripts.")
	e.count.errors = o.Metrics.Counter("script_errors", "Calls of hooks in Lua scripts that raised an error, returned an invalid result or exceeded a limit.")
	e.count.refused = o.Metrics.Counter("script_calls_refused", "Calls of hooks in Lua scripts that were refused because too many calls were waiting.")
	return e
}

// Configure changes the settings for scripts that are loaded from then on, and the limits
// of calls at once.
func (e *Engine) Configure(c Config) { e.config.Store(&c) }

// Config returns the settings in force.
func (e *Engine) Config() Config { return *e.config.Load() }

// Close releases the resources of the scripts.
func (e *Engine) Close() {
	e.end()
	e.http.CloseIdleConnections()
}

// behind is a value with hooks.
type behind struct{ hooks any }

// SetBehind sets a plugin, such as hook.AuthOnRegister, that decides if no script does; may be nil.
func (e *Engine) SetBehind(hooks any) {
	e.behind.Store(&behind{hooks})
	e.o.Changed()
}

// FolderScripts lists the scripts of a folder, not those of folders in it.
func FolderScripts(folder string) ([]string, error) {
	files, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, f := range files {
		if !f.IsDir() && strings.HasSuffix(f.Name(), ".lua") && !strings.HasPrefix(f.Name(), ".") {
			out = append(out, filepath.Join(folder, f.Name()))
		}
	}
	return out, nil
}

// Load reads a script and appends it to the loaded ones. After an error nothing has changed.
func (e *Engine) Load(path string) error { return e.add(path, false) }

// Require is Load for a script that the configuration names. If the script cannot be loaded, it keeps its place and
// refuses every operation that reaches it, until Load, Reload or Unload succeeds for its path.
func (e *Engine) Require(path string) error { return e.add(path, true) }

func (e *Engine) add(path string, required bool) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, i := newScript(e, path), e.find(path)
	if i >= 0 {
		if s = e.scripts[i]; s.isLoaded() {
			return fmt.Errorf("%s: %w", path, ErrLoaded)
		}
	}
	err := s.load()
	if err != nil {
		e.kv.drop(s)
		if !required {
			return err
		}
		s.pool.Store(refusingPool())
	}
	if i < 0 {
		e.scripts = append(e.scripts, s)
	}
	e.update()
	return err
}

// Reload reads a script again. After an error the version before stays.
func (e *Engine) Reload(path string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := e.find(path)
	if i < 0 {
		return fmt.Errorf("%s: %w", path, ErrNotLoaded)
	}
	if err := e.scripts[i].load(); err != nil {
		return err
	}
	e.update()
	return nil
}

// Unload removes a script. Calls under way finish.
func (e *Engine) Unload(path string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := e.find(path)
	if i < 0 {
		return fmt.Errorf("%s: %w", path, ErrNotLoaded)
	}
	e.kv.drop(e.scripts[i])
	e.scripts = slices.Delete(slices.Clone(e.scripts), i, i+1)
	e.update()
	return nil
}

// find returns the place of a script or -1. The caller has locked e.mu.
func (e *Engine) find(path string) int {
	return slices.IndexFunc(e.scripts, func(s *script) bool { return s.path == path })
}

// update makes the table of hooks. The caller has locked e.mu.
func (e *Engine) update() {
	var next table
	for _, s := range e.scripts {
		for h, used := range s.pool.Load().hooks {
			if used {
				next[h] = append(next[h], s)
			}
		}
	}
	e.table.Store(&next)
	e.o.Changed()
}

// Info describes a script.
type Info struct {
	Path string
	// Hooks that were called, with the mean time of the last calls, the wait for a state
	// included.
	Hooks []HookTime
}

// HookTime is how long the calls of a hook took.
type HookTime struct {
	Name string
	Mean time.Duration
}

// Scripts lists the loaded scripts in the order in which they are asked.
func (e *Engine) Scripts() []Info {
	e.mu.Lock()
	defer e.mu.Unlock()
	var out []Info
	for _, s := range e.scripts {
		if s.isLoaded() {
			out = append(out, Info{Path: s.path, Hooks: s.times.means()})
		}
	}
	return out
}

// hasScript reports whether a script has the hook, for clients of any version.
func (e *Engine) hasScript(at hook.Point) bool {
	for h, scripts := range e.table.Load() {
		if len(scripts) > 0 && vernemq.Hook(h).Point() == at {
			return true
		}
	}
	return false
}

// Uses implements hook.Selective.
func (e *Engine) Uses(at hook.Point) bool {
	return e.hasScript(at) || e.isUsedBehind(at) || e.cached.Load() && slices.Contains(cachePoints, at)
}

// cachePoints are the hooks at which cached rights decide or end.
var cachePoints = []hook.Point{
	hook.PointAuthOnPublish, hook.PointAuthOnSubscribe, hook.PointOnUnsubscribe,
	hook.PointOnClientOffline, hook.PointOnClientGone, hook.PointOnSessionExpired,
}

// useCache returns once the host calls the plugin at cachePoints.
func (e *Engine) useCache() {
	e.cachedSet.Do(func() {
		e.cached.Store(true)
		e.o.Changed()
	})
}

// CheckLoad returns the error that Load would return, as far as it can be known without running the script.
func (e *Engine) CheckLoad(path string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := e.find(path); i >= 0 && e.scripts[i].isLoaded() {
		return fmt.Errorf("%s: %w", path, ErrLoaded)
	}
	return checkSyntax(path)
}

// CheckReload returns the error that Reload would return, as far as it can be known without running the script.
func (e *Engine) CheckReload(path string) error {
	if err := e.CheckUnload(path); err != nil {
		return err
	}
	return checkSyntax(path)
}

// CheckUnload returns the error that Unload would return.
func (e *Engine) CheckUnload(path string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.find(path) < 0 {
		return fmt.Errorf("%s: %w", path, ErrNotLoaded)
	}
	return nil
}

func checkSyntax(path string) error {
	source, err := readScript(path)
	if err != nil {
		return err
	}
	if err := vm.CheckSyntax(path, source); err != nil {
		return fmt.Errorf("%w: %w", ErrScript, err)
	}
	return nil
}
