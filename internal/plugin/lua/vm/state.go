// Package vm runs Lua 5.3 on gopher-lua, which implements Lua 5.1. It limits the duration of each call and the memory
// of each state, and os.exit ends only the current call. It provides the standard libraries that VerneMQ's scripts
// expect, and does not depend on MQTT.
//
// Package syntax routes field assignments and string concatenations through this package. That lets vm undo the changes
// made by a call, and check the size of a string before it is allocated.
package vm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/syntax"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

// Errors of calls that exceeded a limit.
var (
	// ErrTimeout: the call took longer than it may.
	ErrTimeout = errors.New("exceeded the time limit")
	// ErrMemory: the state holds more than it may.
	ErrMemory = errors.New("exceeded the memory limit")
)

// Options configure a State.
type Options struct {
	// Memory is the limit in bytes.
	Memory int64
	// Timeout is how long loading may take.
	Timeout time.Duration
	// Keep leaves what a call changed to the next one.
	Keep bool
	// Folders are searched by require.
	Folders []string
	// ReadFile reads scripts and what they open.
	ReadFile func(path string) ([]byte, error)
	// Builtin reads a module that require finds in no folder, such as "auth/auth_commons.lua". It may be nil.
	Builtin func(name string) ([]byte, error)
	// Print gets what print and io.write say.
	Print func(text string)
	// Open adds modules to the globals.
	Open func(s *State)
}

// State is one interpreter with a script. It serves one call at a time.
type State struct {
	// L is the stack of the running function. It is for functions that modules register.
	L       *lua.LState
	threads []*lua.LState // the main stack, then those of pcall
	depth   int           // the index of L in threads
	file    string
	options Options
	meter   meter
	journal journal
	code    code
	seed    *rand.PCG
	random  *rand.Rand // from seed
	files   []*file    // open ones
}

// Registry sizes: values on the stack of a state. The largest is what a call may return
// or unpack.
const (
	stackSize   = 512
	stackGrowth = 1024
	maxStack    = 1 << 20
	maxFrames   = 250 // calls within calls; an error takes time with their square
)

// New makes a state and runs the script in it. Errors name file and line.
func New(file, source string, o Options) (*State, error) {
	s := &State{file: file, options: o, seed: rand.NewPCG(rand.Uint64(), rand.Uint64())}
	s.random = rand.New(s.seed)
	s.L = lua.NewState(lua.Options{
		SkipOpenLibs: true, RegistrySize: stackSize, RegistryGrowStep: stackGrowth, RegistryMaxSize: maxStack,
		CallStackSize: maxFrames, MinimizeStackMemory: true,
	})
	s.code = code{globals: map[string]struct{}{}, files: map[string]*lua.FunctionProto{}}
	s.threads = []*lua.LState{s.L}
	s.meter = meter{state: s, limit: o.Memory, allowed: o.Memory, Context: context.Background()}
	s.L.SetContext(&s.meter)
	s.meter.begin(context.Background(), o.Timeout)
	defer s.meter.end()
	if err := s.run(source); err != nil {
		return nil, err
	}
	return s, nil
}

// run runs the script from top to bottom.
func (s *State) run(source string) (err error) {
	defer func() { // what is raised outside of PCall
		if v := recover(); v != nil {
			raised, ok := v.(error)
			if !ok {
				raised = fmt.Errorf("%s: %v", s.file, v)
			}
			err = s.explain(raised)
		}
	}()
	s.openLibraries()
	main, err := s.compile(source, s.file)
	if err != nil {
		return err
	}
	s.L.Push(main)
	if err := s.L.PCall(0, 0, nil); err != nil {
		return s.explain(err)
	}
	return nil
}

// Ready ends the loading: from here on each call finds the state as it is now, unless the
// state is kept.
func (s *State) Ready() {
	s.meter.measure(0)
	if !s.options.Keep {
		s.journal.start(s.L, &s.code)
	}
}

// Keep sets whether the state is kept; it counts from Ready on.
func (s *State) Keep(keep bool) { s.options.Keep = keep }

// Kept reports whether it is.
func (s *State) Kept() bool { return s.options.Keep }

// Global returns a global variable.
func (s *State) Global(name string) lua.LValue { return s.L.G.Global.RawGetString(name) }

// Call calls a function with one argument and gives its first result to read, which must
// not keep it. ctx is the caller's.
func (s *State) Call(ctx context.Context, timeout time.Duration, f *lua.LFunction, argument lua.LValue, read func(lua.LValue) error) error {
	s.meter.begin(ctx, timeout)
	s.L.Push(f)
	s.L.Push(argument)
	err := s.L.PCall(1, 1, nil)
	if err == nil {
		result := s.L.Get(-1)
		s.L.Pop(1)
		err = read(result)
	} else {
		err = s.explain(err)
	}
	s.closeFiles()
	s.releaseThreads()
	if s.journal.on {
		s.journal.undo(s.L)
	}
	s.journal.compact(s.L)
	s.meter.end()
	return err
}

// Exhausted reports whether the state holds too much, which in a kept one stays so.
func (s *State) Exhausted() bool { return s.options.Keep && errors.Is(s.meter.err, ErrMemory) }

// Close frees the state.
func (s *State) Close() {
	s.closeFiles()
	s.L.Close()
}

// Error is the failure of a script or a call. Text begins with file and line where these are
// known.
type Error struct {
	Text  string
	Cause error // ErrTimeout, ErrMemory, or the end of the caller's context
}

// Error implements error.
func (e *Error) Error() string { return e.Text }

// Unwrap implements errors.Unwrap.
func (e *Error) Unwrap() error { return e.Cause }

// explain makes an error of the interpreter readable.
func (s *State) explain(err error) error {
	api, ok := errors.AsType[*lua.ApiError](err)
	if !ok {
		return &Error{Text: err.Error(), Cause: s.meter.err}
	}
	var text string
	switch v := api.Object.(type) {
	case nil:
		text = api.Error()
	case *lua.LTable:
		text = "error called with a table"
		if m, ok := v.RawGetString("message").(lua.LString); ok {
			text += ": " + string(m)
		}
	default:
		text = value.Text(v)
	}
	text, _, _ = strings.Cut(nameNumbers(text), "\nstack traceback:")
	if api.Type == lua.ApiErrorPanic || strings.Contains(text, " overflow") {
		text = fmt.Sprintf("%s: %s: calls can be nested at most %d deep; check for endless recursion", s.file, text, maxFrames)
	}
	return &Error{Text: strings.TrimSpace(text), Cause: s.meter.err}
}

// Wait calls a function that may block; L.Context ends with the call meanwhile.
func (s *State) Wait(f func()) { s.meter.wait(f) }

// Grow tells of memory that a module is about to take.
func (s *State) Grow(bytes int) { s.meter.grow(bytes) }

// Budget returns a Budget for one value that a module builds.
func (s *State) Budget() *Budget { return &Budget{meter: &s.meter} }

// code has the known facts about the functions of a state.
type code struct {
	globals      map[string]struct{} // that functions assign to
	assignsOuter bool                // a function assigns to a local variable outside of it
	files        map[string]*lua.FunctionProto
}

// compile makes a function of source.
func (s *State) compile(source, file string) (*lua.LFunction, error) {
	s.meter.grow(len(source))
	proto, err := compile(source, file)
	if err != nil {
		return nil, err
	}
	return s.function(proto)
}

// CheckSyntax compiles a script without running it.
func CheckSyntax(file, source string) error {
	_, err := compile(source, file)
	return err
}

// compile translates source. Errors are of type *syntax.Error.
func compile(source, file string) (proto *lua.FunctionProto, err error) {
	chunk, err := syntax.Parse(source, file)
	if err != nil {
		return nil, err
	}
	defer func() {
		if v := recover(); v != nil { // the compiler has limits that it does not check
			proto, err = nil, &syntax.Error{File: file, Line: 1, Text: fmt.Sprintf("the script is too complex for the compiler: %v", v)}
		}
	}()
	proto, err = lua.Compile(chunk, file)
	if e, ok := errors.AsType[*lua.CompileError](err); ok {
		return nil, &syntax.Error{File: file, Line: e.Line, Text: e.Message}
	}
	if err == nil {
		correctGoto(proto)
	}
	return proto, err
}

// opcode returns the operation of an instruction.
func opcode(instruction uint32) int { return int(instruction >> 26) }

// correctGoto removes an instruction that the compiler emits before a goto that leaves no captured variable behind.
// It closes the variables from register 0 on, which detaches every closure from the variables of the function.
func correctGoto(p *lua.FunctionProto) {
	for i, instruction := range p.Code {
		if register := instruction >> 18 & 0xff; opcode(instruction) == lua.OP_CLOSE && register == 0 {
			p.Code[i] = uint32(lua.OP_NOP) << 26
		}
	}
	for _, f := range p.FunctionPrototypes {
		correctGoto(f)
	}
}

// function makes a function of compiled code.
func (s *State) function(proto *lua.FunctionProto) (*lua.LFunction, error) {
	if err := s.code.scan(proto, s.journal.on); err != nil {
		return nil, err
	}
	if s.journal.on {
		for name := range s.code.globals {
			if _, ok := s.journal.globals[name]; !ok {
				s.journal.globals[name] = s.L.G.Global.RawGetString(name)
			}
		}
	}
	return s.L.NewFunctionFromProto(proto), nil
}

// maxOuter is how many outer variables the compiler can count.
const maxOuter = 255

// scan finds the variables that functions assign to without telling. The statements of the
// file itself run while it is loaded, so they count only in code that a call loads.
func (c *code) scan(p *lua.FunctionProto, itself bool) error {
	if len(p.DbgUpvalues) > maxOuter {
		return &syntax.Error{File: p.SourceName, Line: p.LineDefined, Text: fmt.Sprintf("a function uses more than %d variables that "+
			"belong to enclosing functions", maxOuter)}
	}
	if itself {
		for _, instruction := range p.Code {
			switch opcode(instruction) {
			case lua.OP_SETGLOBAL:
				c.globals[string(p.Constants[instruction&0x3ffff].(lua.LString))] = struct{}{}
			case lua.OP_SETUPVAL:
				c.assignsOuter = true
			}
		}
	}
	for _, f := range p.FunctionPrototypes {
		if err := c.scan(f, true); err != nil {
			return err
		}
	}
	return nil
}
