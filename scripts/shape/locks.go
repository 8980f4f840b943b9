package main

import (
	"go/ast"
	"go/types"
	"slices"

	"golang.org/x/tools/go/packages"
)

// lockGraph knows which mutex is locked while another one is still locked. It follows calls of
// functions and methods, not those through interfaces and variables.
type lockGraph struct {
	next  map[string]map[string]bool // outer lock → inner lock
	takes map[*types.Func][]string   // locks that a function takes itself
	calls map[*types.Func][]*types.Func
	under []lockedCall
}

// lockedCall is a call while mutexes are locked.
type lockedCall struct {
	locked []string
	callee *types.Func
}

func newLockGraph() *lockGraph {
	return &lockGraph{next: map[string]map[string]bool{}, takes: map[*types.Func][]string{}, calls: map[*types.Func][]*types.Func{}}
}

func (g *lockGraph) add(p *packages.Package) {
	for _, file := range p.Syntax {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
				fn, _ := p.TypesInfo.Defs[f.Name].(*types.Func)
				(&lockWalk{g: g, info: p.TypesInfo, fn: fn}).block(f.Body.List, nil)
			}
		}
	}
}

func (g *lockGraph) edge(locked []string, lock string) {
	for _, h := range locked {
		if h == lock {
			continue
		}
		if g.next[h] == nil {
			g.next[h] = map[string]bool{}
		}
		g.next[h][lock] = true
	}
}

// lockWalk follows the statements of one function.
type lockWalk struct {
	g    *lockGraph
	info *types.Info
	fn   *types.Func
}

// block returns the mutexes that are locked after the statements.
func (w *lockWalk) block(list []ast.Stmt, locked []string) []string {
	for _, s := range list {
		locked = w.statement(s, locked)
	}
	return locked
}

func (w *lockWalk) statement(s ast.Stmt, locked []string) []string {
	switch s := s.(type) {
	case *ast.BlockStmt:
		return w.block(s.List, locked)
	case *ast.IfStmt:
		w.expressions(s.Cond, locked)
		w.block(s.Body.List, slices.Clone(locked)) // most branches that unlock return
		if s.Else != nil {
			w.statement(s.Else, slices.Clone(locked))
		}
		return locked
	case *ast.ForStmt:
		w.block(s.Body.List, slices.Clone(locked))
		return locked
	case *ast.RangeStmt:
		w.block(s.Body.List, slices.Clone(locked))
		return locked
	case *ast.SwitchStmt:
		w.block(s.Body.List, slices.Clone(locked))
		return locked
	case *ast.TypeSwitchStmt:
		w.block(s.Body.List, slices.Clone(locked))
		return locked
	case *ast.SelectStmt:
		w.block(s.Body.List, slices.Clone(locked))
		return locked
	case *ast.CaseClause:
		w.block(s.Body, slices.Clone(locked))
		return locked
	case *ast.CommClause:
		w.block(s.Body, slices.Clone(locked))
		return locked
	case *ast.DeferStmt, *ast.GoStmt:
		return locked // an Unlock at the end, or another goroutine
	case *ast.ExprStmt:
		if call, ok := s.X.(*ast.CallExpr); ok {
			if lock, method := w.mutex(call); lock != "" {
				if method == "Lock" || method == "RLock" {
					w.g.takes[w.fn] = append(w.g.takes[w.fn], lock)
					w.g.edge(locked, lock)
					return append(locked, lock)
				}
				return slices.DeleteFunc(slices.Clone(locked), func(h string) bool { return h == lock })
			}
		}
	}
	w.expressions(s, locked)
	return locked
}

// expressions notes the calls in a node.
func (w *lockWalk) expressions(n ast.Node, locked []string) {
	ast.Inspect(n, func(n ast.Node) bool {
		if _, ok := n.(*ast.FuncLit); ok {
			return false // it runs at another time
		}
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		if callee := w.callee(call); callee != nil {
			w.g.calls[w.fn] = append(w.g.calls[w.fn], callee)
			if len(locked) > 0 {
				w.g.under = append(w.g.under, lockedCall{slices.Clone(locked), callee})
			}
		}
		return true
	})
}

func (w *lockWalk) callee(call *ast.CallExpr) *types.Func {
	var id *ast.Ident
	switch f := ast.Unparen(call.Fun).(type) {
	case *ast.Ident:
		id = f
	case *ast.SelectorExpr:
		id = f.Sel
	default:
		return nil
	}
	fn, _ := w.info.Uses[id].(*types.Func)
	return fn
}

// mutex returns the type and field of the mutex that a call locks or unlocks.
func (w *lockWalk) mutex(call *ast.CallExpr) (lock, method string) {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	fn, _ := w.info.Uses[sel.Sel].(*types.Func)
	if fn == nil || fn.Pkg() == nil || fn.Pkg().Path() != "sync" || !slices.Contains([]string{"Lock", "RLock", "Unlock", "RUnlock"}, fn.Name()) {
		return "", ""
	}
	field, ok := ast.Unparen(sel.X).(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	t := w.info.TypeOf(field.X)
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	if named, ok := t.(*types.Named); ok {
		return named.Obj().Pkg().Name() + "." + named.Obj().Name() + "." + field.Sel.Name, fn.Name()
	}
	return "", ""
}

// longestChain returns the most mutexes that may be locked at the same time, in their order.
func (g *lockGraph) longestChain() []string {
	for _, c := range g.under {
		for _, lock := range g.taken(c.callee, map[*types.Func]bool{}) {
			g.edge(c.locked, lock)
		}
	}
	var longest []string
	for lock := range g.next {
		if c := g.chainFrom(lock, nil); len(c) > len(longest) {
			longest = c
		}
	}
	return longest
}

// taken returns the locks that a function and those that it calls take.
func (g *lockGraph) taken(fn *types.Func, seen map[*types.Func]bool) []string {
	if seen[fn] {
		return nil
	}
	seen[fn] = true
	list := slices.Clone(g.takes[fn])
	for _, callee := range g.calls[fn] {
		list = append(list, g.taken(callee, seen)...)
	}
	return list
}

func (g *lockGraph) chainFrom(lock string, before []string) []string {
	if slices.Contains(before, lock) {
		return before
	}
	before = append(slices.Clone(before), lock)
	longest := before
	for next := range g.next[lock] {
		if c := g.chainFrom(next, before); len(c) > len(longest) {
			longest = c
		}
	}
	return longest
}
