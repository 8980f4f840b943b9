package syntax

import "github.com/yuin/gopher-lua/ast"

// block reads statements until a word that ends them.
func (p *parser) block() []ast.Stmt {
	p.enter()
	defer p.leave()
	out := []ast.Stmt{}
	for {
		switch p.token().kind {
		case kindEnd, "end", "else", "elseif", "until":
			return out
		case ";":
			p.advance()
		case "return":
			return append(out, p.returns())
		default:
			out = append(out, p.statement())
		}
	}
}

func (p *parser) returns() ast.Stmt {
	s := at(p.advance().line, &ast.ReturnStmt{})
	switch p.token().kind {
	case kindEnd, "end", "else", "elseif", "until", ";":
	default:
		s.Exprs = p.expressions()
	}
	p.accept(";")
	switch p.token().kind {
	case kindEnd, "end", "else", "elseif", "until":
	default:
		p.fail(p.line(), "found %s after return, which ends its block", p.token())
	}
	return s
}

func (p *parser) statement() ast.Stmt {
	t := p.token()
	switch t.kind {
	case "if":
		return p.condition()
	case "while":
		p.advance()
		c := p.expression()
		p.expect("do")
		return p.closed(t, &ast.WhileStmt{Condition: c, Stmts: p.block()})
	case "do":
		p.advance()
		return p.closed(t, &ast.DoBlockStmt{Stmts: p.block()})
	case "for":
		return p.loop()
	case "repeat":
		p.advance()
		s := at(t.line, &ast.RepeatStmt{Stmts: p.block()})
		s.SetLastLine(p.expectEnd("until", "repeat", t.line))
		s.Condition = p.expression()
		return s
	case "function":
		return p.function()
	case "local":
		return p.local()
	case "break":
		p.advance()
		return at(t.line, &ast.BreakStmt{})
	case "goto":
		p.advance()
		return at(t.line, &ast.GotoStmt{Label: p.name()})
	case "::":
		p.advance()
		s := at(t.line, &ast.LabelStmt{Name: p.name()})
		p.expect("::")
		return s
	default:
		return p.assignment()
	}
}

// closed reads the end of the statement that t began.
func (p *parser) closed(t token, s ast.Stmt) ast.Stmt {
	s.SetLine(t.line)
	s.SetLastLine(p.expectEnd("end", string(t.kind), t.line))
	return s
}

func (p *parser) condition() ast.Stmt {
	first := p.token()
	root := at(first.line, &ast.IfStmt{})
	s := root
	for {
		p.advance()
		s.Condition = p.expression()
		p.expect("then")
		s.Then = p.block()
		if p.token().kind != "elseif" {
			break
		}
		next := at(p.line(), &ast.IfStmt{})
		s.Else, s = []ast.Stmt{next}, next
	}
	if p.accept("else") {
		s.Else = p.block()
	}
	return p.closed(first, root)
}

func (p *parser) loop() ast.Stmt {
	first := p.advance()
	names := []string{p.name()}
	s := &ast.GenericForStmt{}
	if p.accept("=") {
		s.Exprs = []ast.Expr{p.numericRange(first.line)}
	} else {
		for p.accept(",") {
			names = append(names, p.name())
		}
		p.expect("in")
		s.Exprs = p.expressions()
	}
	s.Names = names
	for last := s.Exprs[len(s.Exprs)-1]; len(s.Exprs) < 3 && !isMany(last); { // or the compiler leaves what was in the register
		s.Exprs = append(s.Exprs, at(first.line, &ast.NilExpr{}))
	}
	p.expect("do")
	s.Stmts = p.block()
	return p.closed(first, s)
}

// numericRange reads "first, limit, step" and returns the expression for their iterator.
func (p *parser) numericRange(line int) ast.Expr {
	first := p.expression()
	p.expect(",")
	limit, step := p.expression(), ast.Expr(at(line, &ast.NumberExpr{Value: "1"}))
	if p.accept(",") {
		step = p.expression()
	}
	return p.call(line, Range, first, limit, step)
}

// isMany reports whether the expression may have several values.
func isMany(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// function is "function a.b:c() … end".
func (p *parser) function() ast.Stmt {
	first := p.advance()
	var target ast.Expr = ident(p.line(), p.name())
	method := false
	for !method && (p.token().kind == "." || p.token().kind == ":") {
		method = p.advance().kind == ":"
		target = at(p.line(), &ast.AttrGetExpr{Object: target, Key: text(p.line(), p.name())})
	}
	f := p.functionBody(first, method)
	if field, ok := target.(*ast.AttrGetExpr); ok {
		return p.set(first.line, field, f)
	}
	return at(first.line, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{f}})
}

func (p *parser) local() ast.Stmt {
	first := p.advance()
	if p.token().kind == "function" {
		f := p.advance()
		name := p.name()
		return at(first.line, &ast.LocalAssignStmt{Names: []string{name}, Exprs: []ast.Expr{p.functionBody(f, false)}})
	}
	s := at(first.line, &ast.LocalAssignStmt{Exprs: []ast.Expr{}})
	for more := true; more; more = p.accept(",") {
		s.Names = append(s.Names, p.name())
		if p.token().kind == "<" {
			p.fail(p.line(), "attributes of local variables require Lua 5.4; this is Lua 5.3")
		}
	}
	if !p.accept("=") {
		return s
	}
	start := p.pos
	s.Exprs = p.expressions()
	if _, ok := s.Exprs[0].(*ast.FunctionExpr); ok && len(s.Names) == 1 && len(s.Exprs) == 1 && p.names(start, s.Names[0]) {
		// The compiler takes "local f = function" for "local function f", in which f is known.
		s.Names = append(s.Names, hidden("unused"))
	}
	return s
}

// names reports whether the name stands between the token at start and the current one.
func (p *parser) names(start int, name string) bool {
	for _, t := range p.tokens[start:p.pos] {
		if t.kind == kindName && t.text == name {
			return true
		}
	}
	return false
}

// assignment is one, or a call.
func (p *parser) assignment() ast.Stmt {
	line := p.line()
	targets := []ast.Expr{p.suffixed()}
	if p.token().kind != "=" && p.token().kind != "," {
		call, ok := targets[0].(*ast.FuncCallExpr)
		if !ok {
			p.unexpected("'=' or a call")
		}
		return at(line, &ast.FuncCallStmt{Expr: call})
	}
	for p.accept(",") {
		targets = append(targets, p.suffixed())
	}
	for _, t := range targets {
		switch t.(type) {
		case *ast.IdentExpr, *ast.AttrGetExpr:
		default:
			p.fail(line, "only variables and fields can be assigned to")
		}
	}
	p.expect("=")
	values := p.expressions()
	if field, ok := targets[0].(*ast.AttrGetExpr); ok && len(targets) == 1 && len(values) == 1 {
		return p.set(line, field, values[0])
	}
	return p.assignMany(line, targets, values)
}

func (p *parser) set(line int, field *ast.AttrGetExpr, value ast.Expr) ast.Stmt {
	return at(line, &ast.FuncCallStmt{Expr: p.call(line, Set, field.Object, field.Key, value)})
}

// assignMany evaluates everything before it assigns anything. The compiler does not do that for local variables:
// in "x = f(x)" it overwrites the last parameter x with f before it reads the argument.
func (p *parser) assignMany(line int, targets, values []ast.Expr) ast.Stmt {
	all := at(line, &ast.LocalAssignStmt{})
	block := at(line, &ast.DoBlockStmt{Stmts: []ast.Stmt{all}})
	keep := func(name string, e ast.Expr) ast.Expr {
		all.Names = append(all.Names, name)
		if e != nil {
			all.Exprs = append(all.Exprs, e)
		}
		return ident(line, name)
	}
	for i, t := range targets {
		if f, ok := t.(*ast.AttrGetExpr); ok {
			n := string(rune('0' + i))
			targets[i] = at(line, &ast.AttrGetExpr{Object: keep(hidden("table"+n), single(f.Object)), Key: keep(hidden("key"+n), single(f.Key))})
		}
	}
	for i, t := range targets {
		value := keep(hidden("value"+string(rune('0'+i))), nil)
		if f, ok := t.(*ast.AttrGetExpr); ok {
			block.Stmts = append(block.Stmts, p.set(line, f, value))
		} else {
			block.Stmts = append(block.Stmts, at(line, &ast.AssignStmt{Lhs: []ast.Expr{t}, Rhs: []ast.Expr{value}}))
		}
	}
	all.Exprs = append(all.Exprs, values...)
	return block
}
