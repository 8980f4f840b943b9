package syntax

import (
	"math"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// priorities of the operators on their left and right side, as in Lua 5.3.
var priorities = map[kind][2]int{
	"or": {1, 1}, "and": {2, 2},
	"<": {3, 3}, ">": {3, 3}, "<=": {3, 3}, ">=": {3, 3}, "~=": {3, 3}, "==": {3, 3},
	"|": {4, 4}, "~": {5, 5}, "&": {6, 6}, "<<": {7, 7}, ">>": {7, 7},
	"..": {9, 8}, "+": {10, 10}, "-": {10, 10},
	"*": {11, 11}, "/": {11, 11}, "//": {11, 11}, "%": {11, 11},
	"^": {14, 13},
}

const unaryPriority = 12

func (p *parser) expressions() []ast.Expr {
	out := []ast.Expr{p.expression()}
	for p.accept(",") {
		out = append(out, p.expression())
	}
	return out
}

func (p *parser) expression() ast.Expr { return p.operation(0) }

// operation reads an expression whose operators bind stronger than limit.
func (p *parser) operation(limit int) ast.Expr {
	p.enter()
	defer p.leave()
	left := p.unary()
	for {
		op := p.token()
		priority, ok := priorities[op.kind]
		if !ok || priority[0] <= limit {
			return left
		}
		p.advance()
		left = p.binary(op, left, p.operation(priority[1]))
	}
}

func (p *parser) unary() ast.Expr {
	t := p.token()
	switch t.kind {
	case "not":
		p.advance()
		return at(t.line, &ast.UnaryNotOpExpr{Expr: p.operation(unaryPriority)})
	case "-":
		p.advance()
		operand := p.operation(unaryPriority)
		if n, ok := operand.(*ast.NumberExpr); ok && n.Value != "0" && n.Value[0] != '-' {
			return at(t.line, &ast.NumberExpr{Value: "-" + n.Value})
		}
		return p.call(t.line, Negate, operand)
	case "#":
		p.advance()
		return at(t.line, &ast.UnaryLenOpExpr{Expr: p.operation(unaryPriority)})
	case "~":
		p.advance()
		return p.call(t.line, Not, p.operation(unaryPriority))
	default:
		return p.simple()
	}
}

func (p *parser) binary(op token, a, b ast.Expr) ast.Expr {
	switch op.kind { //nolint:exhaustive // only operators are passed
	case "and", "or":
		return at(op.line, &ast.LogicalOpExpr{Operator: string(op.kind), Lhs: a, Rhs: b})
	case "..":
		return p.join(op.line, a, b)
	case "==", "~=":
		if isPlainLiteral(a) || isPlainLiteral(b) {
			return at(op.line, &ast.RelationalOpExpr{Operator: string(op.kind), Lhs: a, Rhs: b})
		}
	}
	return p.call(op.line, string(op.kind), single(a), b)
}

// isPlainLiteral reports whether e is a literal that gopher-lua compares as Lua 5.3 does.
func isPlainLiteral(e ast.Expr) bool {
	switch e.(type) {
	case *ast.StringExpr, *ast.NilExpr, *ast.TrueExpr, *ast.FalseExpr:
		return true
	}
	return false
}

// join makes one call of a .. b .. c.
func (p *parser) join(line int, a, b ast.Expr) ast.Expr {
	args := []ast.Expr{single(a), b}
	if rest, ok := b.(*ast.FuncCallExpr); ok && p.joins[rest] && len(rest.Args) < maxJoin {
		args = append(args[:1], rest.Args...)
	}
	c := p.call(line, Join, args...)
	if p.joins == nil {
		p.joins = map[*ast.FuncCallExpr]bool{}
	}
	p.joins[c] = true
	return c
}

func (p *parser) simple() ast.Expr {
	t := p.token()
	switch t.kind {
	case kindNumber:
		p.advance()
		if n, ok := t.number.(lua.LNumber); ok && !math.IsInf(float64(n), 0) {
			return at(t.line, &ast.NumberExpr{Value: strconv.FormatFloat(float64(n), 'g', -1, 64)})
		}
		return p.call(t.line, Numeral, text(t.line, t.text))
	case kindString:
		p.advance()
		return text(t.line, t.text)
	case "nil":
		p.advance()
		return at(t.line, &ast.NilExpr{})
	case "true":
		p.advance()
		return at(t.line, &ast.TrueExpr{})
	case "false":
		p.advance()
		return at(t.line, &ast.FalseExpr{})
	case "...":
		p.advance()
		return at(t.line, &ast.Comma3Expr{})
	case "{":
		return p.table()
	case "function":
		return p.functionBody(p.advance(), false)
	default:
		return p.suffixed()
	}
}

// suffixed is a name or an expression in parentheses, with fields and calls behind it.
func (p *parser) suffixed() ast.Expr {
	t := p.token()
	var e ast.Expr
	switch t.kind {
	case kindName:
		e = ident(t.line, p.name())
	case "(":
		p.advance()
		e = single(p.expression())
		p.expectEnd(")", "(", t.line)
		if c, ok := e.(*ast.FuncCallExpr); ok {
			delete(p.joins, c)
		}
	default:
		p.unexpected("an expression")
	}
	for {
		t := p.token()
		switch t.kind {
		case ".":
			p.advance()
			if p.token().kind != kindName {
				p.unexpected("the name of a field")
			}
			e = at(t.line, &ast.AttrGetExpr{Object: e, Key: text(t.line, p.advance().text)})
		case "[":
			p.advance()
			e = at(t.line, &ast.AttrGetExpr{Object: e, Key: p.key(p.expression())})
			p.expectEnd("]", "[", t.line)
		case ":":
			p.advance()
			method := p.name()
			e = at(t.line, &ast.FuncCallExpr{Receiver: e, Method: method, Args: p.arguments()})
		case "(", "{", kindString:
			e = at(t.line, &ast.FuncCallExpr{Func: e, Args: p.arguments()})
		default:
			return e
		}
	}
}

func (p *parser) arguments() []ast.Expr {
	t := p.token()
	switch t.kind {
	case kindString:
		p.advance()
		return []ast.Expr{text(t.line, t.text)}
	case "{":
		return []ast.Expr{p.table()}
	default:
	}
	p.expect("(")
	if p.accept(")") {
		return []ast.Expr{}
	}
	args := p.expressions()
	p.expectEnd(")", "(", t.line)
	return args
}

func (p *parser) table() ast.Expr {
	first := p.expect("{")
	t := at(first.line, &ast.TableExpr{Fields: []*ast.Field{}})
	items := 0
	for p.token().kind != "}" {
		f := &ast.Field{}
		switch {
		case p.token().kind == kindName && p.ahead().kind == "=":
			f.Key = text(p.line(), p.advance().text)
			p.advance()
		case p.token().kind == "[":
			line := p.advance().line
			f.Key = p.key(p.expression())
			p.expectEnd("]", "[", line)
			p.expect("=")
		default:
			if items++; items > maxFields {
				p.fail(p.line(), "the table has more than %d values without a key: read the values from a file, or add them in several steps", maxFields)
			}
		}
		f.Value = p.expression()
		if f.Key != nil {
			f.Value = single(f.Value)
		}
		t.Fields = append(t.Fields, f)
		if !p.accept(",") && !p.accept(";") {
			break
		}
	}
	p.expectEnd("}", "{", first.line)
	return t
}

// functionBody reads what follows the word function and the name.
func (p *parser) functionBody(first token, method bool) *ast.FunctionExpr {
	f := at(first.line, &ast.FunctionExpr{ParList: &ast.ParList{Names: []string{}}})
	if method {
		f.ParList.Names = append(f.ParList.Names, "self")
	}
	p.expect("(")
	for p.token().kind != ")" {
		if p.accept("...") {
			f.ParList.HasVargs = true
			break
		}
		f.ParList.Names = append(f.ParList.Names, p.name())
		if !p.accept(",") {
			break
		}
	}
	p.expect(")")
	if f.Stmts = p.block(); len(f.ParList.Names) == 0 {
		f.Stmts = reserveRegister(first.line, f.Stmts)
	}
	f.SetLastLine(p.expectEnd("end", "function", first.line))
	return f
}
