// Package syntax parses Lua 5.3 into a syntax tree for gopher-lua's compiler, which implements Lua 5.1. Operations that
// differ between the two versions, mainly those on numbers, are turned into calls to functions that package vm provides.
// The same is done for the operations that vm has to track: field assignment and string concatenation.
package syntax

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// The functions that a script calls without naming them. They are in the table that the string "" has in its field
// Operators. A binary operator that is not listed here has its symbol as name, such as "+" or "<=".
const (
	Set     = "="       // Set(table, key, value)
	Join    = ".."      // Join(values…)
	Not     = "not"     // ~x
	Negate  = "negate"  // -x
	Key     = "key"     // Key(k) returns the key under which a table stores k
	Range   = "for"     // Range(first, limit, step) returns the iterator of a numeric for
	Numeral = "numeral" // Numeral(text) returns a number that cannot be a constant of gopher-lua

	// Operators is not a name that a script can write by accident.
	Operators = "(operators)"
)

const (
	maxDepth  = 200    // of nested expressions and blocks, as in Lua
	maxJoin   = 50     // strings in one call of Join
	maxFields = 25_000 // without a key in one table constructor: the compiler miscounts from 25,550 on
)

// Parse reads a script. Errors are of type *Error.
func Parse(source, file string) (chunk []ast.Stmt, err error) {
	defer func() {
		if v := recover(); v != nil {
			e, ok := v.(*Error)
			if !ok {
				panic(v)
			}
			chunk, err = nil, e
		}
	}()
	s := &scanner{file: file, src: source, line: 1}
	p := &parser{scanner: s, tokens: s.tokens()}
	body := p.block()
	if p.token().kind != kindEnd {
		p.unexpected("a statement")
	}
	return reserveRegister(1, append(p.prologue(), body...)), nil
}

type parser struct {
	*scanner
	tokens []token
	pos    int // in tokens
	depth  int
	used   []string // operators that the script calls
	joins  map[*ast.FuncCallExpr]bool
}

func (p *parser) token() token { return p.tokens[p.pos] }

func (p *parser) line() int { return p.token().line }

// ahead returns the token after the current one.
func (p *parser) ahead() token { return p.tokens[min(p.pos+1, len(p.tokens)-1)] }

func (p *parser) advance() token {
	t := p.tokens[p.pos]
	if t.kind != kindEnd {
		p.pos++
	}
	return t
}

// accept passes over the token if it is of kind k.
func (p *parser) accept(k kind) bool {
	if p.token().kind != k {
		return false
	}
	p.advance()
	return true
}

func (p *parser) expect(k kind) token {
	if p.token().kind != k {
		p.unexpected("'" + string(k) + "'")
	}
	return p.advance()
}

// expectEnd wants the word that closes what began in line.
func (p *parser) expectEnd(k kind, what string, line int) int {
	if p.token().kind != k {
		p.fail(p.line(), "'%s' is missing: it closes the '%s' of line %d; found %s", k, what, line, p.token())
	}
	return p.advance().line
}

func (p *parser) unexpected(want string) {
	p.fail(p.line(), "found %s, expected %s", p.token(), want)
}

func (p *parser) name() string {
	if p.token().kind != kindName {
		p.unexpected("a name")
	}
	return p.variable(p.advance())
}

// variable refuses the name that stands for the table of globals.
func (p *parser) variable(t token) string {
	if t.text == "_ENV" {
		p.fail(t.line, "_ENV is not supported: use _G, or load with a table")
	}
	return t.text
}

// enter guards against text that would exhaust the stack.
func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		p.fail(p.line(), "nested deeper than %d levels", maxDepth)
	}
}

func (p *parser) leave() { p.depth-- }

// prologue makes the operators that the script uses local names, which no script can
// write or hide.
func (p *parser) prologue() []ast.Stmt {
	if len(p.used) == 0 {
		return nil
	}
	s := &ast.LocalAssignStmt{}
	s.SetLine(1)
	for _, op := range p.used {
		functions := at(1, &ast.AttrGetExpr{Object: text(1, ""), Key: text(1, Operators)})
		s.Names = append(s.Names, hidden(op))
		s.Exprs = append(s.Exprs, at(1, &ast.AttrGetExpr{Object: functions, Key: text(1, op)}))
	}
	return []ast.Stmt{s}
}

// reserveRegister declares a variable at the start of a function, so that no block begins at register 0. The owner of
// the interpreter relies on that when it corrects the code of goto.
func reserveRegister(line int, body []ast.Stmt) []ast.Stmt {
	return slices.Insert(body, 0, ast.Stmt(at(line, &ast.LocalAssignStmt{Names: []string{hidden("reserved")}})))
}

// hidden is a name that no script can write.
func hidden(name string) string { return "(" + name + ")" }

// call calls an operator, which has one result.
func (p *parser) call(line int, op string, args ...ast.Expr) *ast.FuncCallExpr {
	if !slices.Contains(p.used, op) {
		p.used = append(p.used, op)
	}
	args[len(args)-1] = single(args[len(args)-1])
	return at(line, &ast.FuncCallExpr{Func: ident(line, hidden(op)), Args: args, AdjustRet: true})
}

// key returns the expression for the key of a table.
func (p *parser) key(e ast.Expr) ast.Expr {
	switch e.(type) {
	case *ast.StringExpr, *ast.NumberExpr:
		return e
	}
	return p.call(e.Line(), Key, e)
}

// at sets the line of a node.
func at[N ast.PositionHolder](line int, n N) N {
	n.SetLine(line)
	n.SetLastLine(line)
	return n
}

func ident(line int, name string) *ast.IdentExpr { return at(line, &ast.IdentExpr{Value: name}) }
func text(line int, s string) *ast.StringExpr    { return at(line, &ast.StringExpr{Value: s}) }

// single makes an expression have exactly one value.
func single(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return e
}

// Fields returns the names of the fields in the constructors that a script assigns to a variable: a and b for
// "variable = {a = 1, b = f}". At run time a field whose value is nil cannot be told from a missing one. source must be
// free of syntax errors.
func Fields(source, variable string) []string {
	tokens := (&scanner{src: source, line: 1}).tokens()
	var names []string
	depth := 0 // of braces within such a constructor
	for i, t := range tokens {
		switch {
		case t.kind == "{" && (depth > 0 || i >= 2 && tokens[i-1].kind == "=" && tokens[i-2].kind == kindName && tokens[i-2].text == variable):
			depth++
		case t.kind == "}" && depth > 0:
			depth--
		case t.kind == kindName && depth == 1 && tokens[i+1].kind == "=" && (tokens[i-1].kind == "{" || tokens[i-1].kind == ","):
			names = append(names, t.text)
		}
	}
	return names
}
