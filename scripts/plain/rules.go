package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

const (
	// maxMixedTerms limits the terms of an expression that has both && and ||.
	maxMixedTerms = 3
	// maxFields limits the fields that one assignment sets to separate values.
	maxFields = 2
)

// finding is a place that breaks a rule. Its text says how to repair it.
type finding struct {
	at   token.Pos
	text string
}

// checker collects the findings of one file.
type checker struct {
	findings []finding
	// counted has the && and || expressions that were counted as part of a larger one.
	counted map[*ast.BinaryExpr]bool
}

func applyRules(file *ast.File) []finding {
	c := checker{counted: map[*ast.BinaryExpr]bool{}}
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IfStmt:
			c.checkHeader("if", n.Init)
		case *ast.SwitchStmt:
			c.checkHeader("switch", n.Init)
		case *ast.TypeSwitchStmt:
			c.checkHeader("switch", n.Init)
		case *ast.ForStmt:
			c.checkHeader("for", n.Init)
			c.checkLoopStep(n)
		case *ast.RangeStmt:
			if n.Tok == token.ASSIGN {
				c.report(n, "the for header sets an outer variable or a field; declare loop variables with := and assign them in the body")
			}
		case *ast.BinaryExpr:
			c.checkTerms(n)
		case *ast.AssignStmt:
			c.checkFields(n)
		}
	}
	return c.findings
}

func (c *checker) report(at ast.Node, format string, args ...any) {
	c.findings = append(c.findings, finding{at.Pos(), fmt.Sprintf(format, args...)})
}

// checkHeader checks the statement with which a header begins. It may be nil.
func (c *checker) checkHeader(keyword string, init ast.Stmt) {
	if effect := describeEffect(init, nil); effect != "" {
		c.report(init, "the %s header %s; move that statement to a line of its own", keyword, effect)
	}
}

// checkLoopStep lets the last statement of a for header change only the variables that the header declares.
func (c *checker) checkLoopStep(loop *ast.ForStmt) {
	var own []string
	if init, ok := loop.Init.(*ast.AssignStmt); ok && init.Tok == token.DEFINE {
		for _, variable := range init.Lhs {
			own = append(own, types.ExprString(variable))
		}
	}
	if effect := describeEffect(loop.Post, own); effect != "" {
		c.report(loop.Post, "the for header %s after each round; move that statement into the body, and mind each continue", effect)
	}
}

// describeEffect returns "" for a statement that only declares variables, or sets err or the variables in own.
func describeEffect(statement ast.Stmt, own []string) string {
	var targets []ast.Expr
	switch s := statement.(type) {
	case *ast.ExprStmt:
		return "has a bare call or receive"
	case *ast.SendStmt:
		return "sends to a channel"
	case *ast.IncDecStmt:
		targets = []ast.Expr{s.X}
	case *ast.AssignStmt:
		if s.Tok != token.DEFINE {
			targets = s.Lhs
		}
	}
	hasResult := false
	for _, target := range targets {
		name := types.ExprString(target)
		if name != "_" && name != "err" && !slices.Contains(own, name) {
			return "sets " + name
		}
		hasResult = hasResult || name != "_"
	}
	if len(targets) > 0 && !hasResult {
		return "discards a result"
	}
	return ""
}

func (c *checker) checkTerms(e *ast.BinaryExpr) {
	if c.counted[e] {
		return
	}
	ands, ors := c.countOperators(e)
	if terms := ands + ors + 1; ands > 0 && ors > 0 && terms > maxMixedTerms {
		c.report(e, "%d terms mix && with ||; give some of them a name, in a variable or a function", terms)
	}
}

// countOperators looks through parentheses and negations, but not into calls or comparisons.
func (c *checker) countOperators(expression ast.Expr) (ands, ors int) {
	switch e := ast.Unparen(expression).(type) {
	case *ast.UnaryExpr:
		if e.Op == token.NOT {
			return c.countOperators(e.X)
		}
	case *ast.BinaryExpr:
		if e.Op != token.LAND && e.Op != token.LOR {
			return 0, 0
		}
		c.counted[e] = true
		leftAnds, leftOrs := c.countOperators(e.X)
		rightAnds, rightOrs := c.countOperators(e.Y)
		ands, ors = leftAnds+rightAnds, leftOrs+rightOrs
		if e.Op == token.LAND {
			return ands + 1, ors
		}
		return ands, ors + 1
	}
	return 0, 0
}

func (c *checker) checkFields(s *ast.AssignStmt) {
	if len(s.Rhs) == 1 { // the results of one call belong together
		return
	}
	fields := 0
	for _, target := range s.Lhs {
		if isField(target) {
			fields++
		}
	}
	if fields > maxFields {
		c.report(s, "one assignment sets %d fields; split it, and check that no value reads a field that is now set earlier", fields)
	}
}

// isField is also true for an element of a field.
func isField(target ast.Expr) bool {
	switch e := ast.Unparen(target).(type) {
	case *ast.SelectorExpr:
		return true
	case *ast.IndexExpr:
		return isField(e.X)
	case *ast.StarExpr:
		return isField(e.X)
	}
	return false
}
