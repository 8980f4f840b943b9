package lua

import (
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/syntax"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// script is one file with its states.
type script struct {
	engine  *Engine
	path    string
	log     *slog.Logger
	pool    atomic.Pointer[pool]
	waiting atomic.Int64
	times   times
	repeats repeats
}

// pool are the states of one version of the script.
type pool struct {
	source string
	config Config
	hooks  [vernemq.HookCount]bool
	idle   chan *state // nil if the script could not be loaded
	keep   bool
}

// refusingPool returns the pool of a script that could not be loaded. The hooks of such a script are unknown, so the
// pool has all hooks that authorize.
func refusingPool() *pool {
	p := &pool{}
	for _, h := range []vernemq.Hook{vernemq.AuthOnRegister, vernemq.AuthOnPublish, vernemq.AuthOnSubscribe} {
		p.hooks[h], p.hooks[h.Of(packet.V5)] = true, true
	}
	p.hooks[vernemq.OnAuth5] = true
	return p
}

func (s *script) isLoaded() bool { return s.pool.Load().idle != nil }

// state is an interpreter with the functions of its script.
type state struct {
	*vm.State
	script    *script
	number    int // from 1
	functions [vernemq.HookCount]*gopher.LFunction
	// The call under way: its client, for auth_cache.
	ctx     context.Context
	client  *hook.Client
	isLogin bool
}

const (
	maxStates = 1024
	maxScript = 16 << 20 // bytes of a file
)

func newScript(e *Engine, path string) *script {
	return &script{engine: e, path: path, log: e.log.With("script", path)}
}

// load reads the file and replaces the states.
func (s *script) load() error {
	source, err := readScript(s.path)
	if err != nil {
		return err
	}
	p := &pool{source: source, config: *s.engine.config.Load()}
	p.keep = p.config.KeepState
	first, err := s.newState(p, 1)
	if err != nil {
		return err
	}
	n, err := p.read(first)
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrScript, s.path, err)
	}
	s.warnOfUnusedHooks(p, first)
	p.idle = make(chan *state, n)
	first.finishLoading(p)
	p.idle <- first
	for i := 2; i <= n; i++ {
		st, err := s.newState(p, i)
		if err != nil {
			return err
		}
		st.finishLoading(p)
		p.idle <- st
	}
	s.pool.Store(p)
	return nil
}

func readScript(path string) (string, error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > maxScript {
		err = fmt.Errorf("%s: the file has %d MB, but the limit for a script is %d MB", path, info.Size()>>20, maxScript>>20)
	}
	var data []byte
	if err == nil {
		data, err = readFile(path)
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrScript, err)
	}
	return string(data), nil
}

func readFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return textfile.Decode(data), err
}

// builtin has the modules that come with VerneMQ as files, and that scripts therefore require.
//
//go:embed builtin
var builtin embed.FS

func (s *script) newState(p *pool, number int) (*state, error) {
	st := &state{script: s, number: number, ctx: s.engine.life}
	var err error
	st.State, err = vm.New(s.path, p.source, vm.Options{
		Memory: p.config.Memory, Timeout: p.config.Timeout, Folders: []string{p.config.Folder}, ReadFile: readFile,
		Builtin: func(name string) ([]byte, error) { return fs.ReadFile(builtin, "builtin/"+name) },
		Print:   func(text string) { s.log.Info(text) },
		Open:    st.openModules,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrScript, err)
	}
	return st, nil
}

// read reads the script's own settings from the first state, and returns the number of states.
func (p *pool) read(st *state) (int, error) {
	if keep, ok := st.Global("keep_state").(gopher.LBool); ok {
		p.keep = bool(keep)
	}
	n := p.config.States
	if p.keep {
		n = 1
	}
	switch v := value.Key(st.Global("num_states")).(type) {
	case *gopher.LNilType:
	case gopher.LNumber:
		if n = int(v); n < 1 || n > maxStates {
			return 0, fmt.Errorf("num_states = %s: expected a number from 1 to %d", value.Text(v), maxStates)
		}
	default:
		return 0, fmt.Errorf("num_states is a %s: expected a number from 1 to %d", v.Type(), maxStates)
	}
	hooks, ok := st.Global("hooks").(*gopher.LTable)
	switch v := st.Global("hooks"); {
	case v == gopher.LNil:
		return n, nil // a script may only do something when it is loaded
	case !ok:
		return 0, fmt.Errorf("hooks is a %s: expected a table", value.TypeName(v))
	}
	var err error
	hooks.ForEach(func(key, f gopher.LValue) {
		h, known := vernemq.ParseHook(key.String())
		_, isOfBroker := hook.ParsePoint(key.String())
		switch _, isFunction := f.(*gopher.LFunction); {
		case !known && isOfBroker:
			st.script.log.Warn("the hook is not called for scripts, as in VerneMQ", "hook", key.String())
		case !known:
			err = errors.Join(err, fmt.Errorf("hooks.%.100s: unknown hook", key.String()))
		case !isFunction:
			err = errors.Join(err, fmt.Errorf("hooks.%s is a %s: expected a function", h, value.TypeName(f)))
		default:
			p.hooks[h] = true
		}
	})
	return n, err
}

// warnOfUnusedHooks logs the mistakes that VerneMQ ignores and that make a script decide less than its author expects.
func (s *script) warnOfUnusedHooks(p *pool, st *state) {
	for _, name := range syntax.Fields(p.source, "hooks") {
		if h, known := vernemq.ParseHook(name); known && !p.hooks[h] {
			s.log.Warn("a hook in the script's hooks table is nil, so the script is not called for that hook: check the name of the function",
				"hook", name)
		}
	}
	if st.Global("hooks") == gopher.LNil && st.Global(vernemq.AuthOnRegister.String()) != gopher.LNil {
		s.log.Warn("the script defines auth_on_register but no global table hooks, so the function is never called")
	}
}

// finishLoading ends the loading of a state.
func (st *state) finishLoading(p *pool) {
	if hooks, ok := st.Global("hooks").(*gopher.LTable); ok {
		for h := range p.hooks {
			st.functions[h], _ = hooks.RawGetString(vernemq.Hook(h).String()).(*gopher.LFunction)
		}
	}
	st.Keep(p.keep)
	st.Ready()
}

// Errors of calls that were not made.
var (
	errBusy       = errors.New("too many calls are waiting for the script")
	errLoadFailed = errors.New("the script failed to load: fix it and run mqadmin script reload, or remove it with mqadmin script unload")
)

// acquireState returns an idle state and how long the call may still last.
func (s *script) acquireState(ctx context.Context, p *pool) (*state, time.Duration, error) {
	if p.idle == nil {
		return nil, 0, errLoadFailed
	}
	c := s.engine.config.Load()
	select {
	case st := <-p.idle:
		return st, c.Timeout, nil
	default:
	}
	if s.waiting.Add(1) > int64(c.Waiting) {
		s.waiting.Add(-1)
		s.engine.count.refused.Inc()
		return nil, 0, fmt.Errorf("%w: set num_states in the script, or raise vmq_diversity.max_waiting_calls (%d)", errBusy, c.Waiting)
	}
	defer s.waiting.Add(-1)
	start := time.Now()
	timer := time.NewTimer(c.Timeout)
	defer timer.Stop()
	select {
	case st := <-p.idle:
		return st, max(c.Timeout-time.Since(start), time.Millisecond), nil
	case <-ctx.Done():
		return nil, 0, context.Cause(ctx)
	case <-timer.C:
		return nil, 0, fmt.Errorf("%w of %s while waiting for a free Lua state: set num_states in the script", vm.ErrTimeout, c.Timeout)
	}
}

// call calls the function of a hook: argument makes its argument, read takes its result.
func (s *script) call(
	ctx context.Context, h vernemq.Hook, client *hook.Client, argument func(*state) gopher.LValue, read func(*state, gopher.LValue) error,
) error {
	start := time.Now()
	p := s.pool.Load()
	s.engine.count.calls.Inc()
	st, timeout, err := s.acquireState(ctx, p)
	if err == nil && st.functions[h] == nil { // a reload has taken the hook away
		p.idle <- st
		return nil
	}
	if err == nil {
		st.isLogin = h == vernemq.AuthOnRegister || h == vernemq.AuthOnRegister5
		err = s.run(ctx, p, st, client, func() error {
			return st.Call(ctx, timeout, st.functions[h], argument(st), func(v gopher.LValue) error { return read(st, v) })
		})
	}
	s.times.add(h, time.Since(start))
	if err != nil && ctx.Err() == nil {
		s.engine.count.errors.Inc()
		s.report(h, st, err)
	}
	return err
}

// run makes a call for a client, and always releases the state.
func (s *script) run(ctx context.Context, p *pool, st *state, client *hook.Client, call func() error) error {
	defer func() {
		st.ctx, st.client = s.engine.life, nil
		if st.Exhausted() {
			st = s.replaceState(p, st)
		}
		p.idle <- st
	}()
	st.ctx, st.client = ctx, client
	return call()
}

// replaceState replaces a state that holds more memory than allowed.
func (s *script) replaceState(p *pool, old *state) *state {
	st, err := s.newState(p, old.number)
	if err != nil {
		s.log.Error("a Lua interpreter uses too much memory and cannot be recreated", "error", err)
		return old
	}
	st.finishLoading(p)
	s.log.Warn("a Lua interpreter used too much memory and was recreated; the variables that keep_state had preserved are lost", "state", old.number)
	return st
}

// answerError is an answer that cannot be used.
type answerError struct{ error }

// report logs the error of a call. Repetitions are logged at intervals.
func (s *script) report(h vernemq.Hook, st *state, err error) {
	text := "a script failed, so the requests that depend on it for authorization are refused"
	if _, ok := errors.AsType[*answerError](err); ok {
		text = "a script returned an invalid result, and the operation is refused; fix the script and run mqadmin script reload"
		if f := st.functions[h]; f != nil && f.Proto != nil {
			err = fmt.Errorf("%s:%d: %w", f.Proto.SourceName, f.Proto.LineDefined, err)
		}
	}
	switch {
	case errors.Is(err, vm.ErrTimeout):
		text = "a script took too long and was aborted; see vmq_diversity.call_timeout"
	case errors.Is(err, vm.ErrMemory):
		text = "a script used too much memory and was aborted; see vmq_diversity.max_state_memory"
	}
	if more, ok := s.repeats.admitLogLine(err.Error()); ok {
		s.log.Error(text, "hook", h.String(), "error", err, "repeated", more)
	}
}

// repeats keeps the log short when each message of a client makes the same error.
type repeats struct {
	mu   sync.Mutex // guards the fields below
	seen map[string]*repeated
}

type repeated struct {
	last  time.Time
	count int
}

const (
	repeatAfter = time.Minute
	maxRepeats  = 100 // errors that are remembered
)

// admitLogLine counts an error and reports whether the caller is to log it. more is the number of
// repetitions that were not logged.
func (r *repeats) admitLogLine(text string) (more int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.seen[text]
	if e != nil && time.Since(e.last) < repeatAfter {
		e.count++
		return 0, false
	}
	if r.seen == nil || len(r.seen) >= maxRepeats {
		r.seen = map[string]*repeated{}
	}
	if e != nil {
		more = e.count
	}
	r.seen[text] = &repeated{last: time.Now()}
	return more, true
}

// times are the last ones of each hook.
type times struct {
	mu   sync.Mutex // guards last
	last [vernemq.HookCount][]time.Duration
	next [vernemq.HookCount]int
}

// maxTimes is over how many calls the mean is taken.
const maxTimes = 100

func (t *times) add(h vernemq.Hook, d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.last[h]) < maxTimes {
		t.last[h] = append(t.last[h], d)
		return
	}
	t.last[h][t.next[h]] = d
	t.next[h] = (t.next[h] + 1) % maxTimes
}

// means returns those of the hooks that were called.
func (t *times) means() []HookTime {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []HookTime
	for h, list := range t.last {
		if len(list) == 0 {
			continue
		}
		var sum time.Duration
		for _, d := range list {
			sum += d
		}
		out = append(out, HookTime{Name: vernemq.Hook(h).String(), Mean: sum / time.Duration(len(list))})
	}
	slices.SortFunc(out, func(a, b HookTime) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// Check reports the mistake in a file that keeps it from being loaded, without running it.
func Check(path string) error {
	data, err := readFile(path)
	if err != nil {
		return err
	}
	_, err = syntax.Parse(string(data), path)
	return err
}
