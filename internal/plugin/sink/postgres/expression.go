package postgres

import (
	"slices"
	"strings"
)

// This file finds the expression around a placeholder. It does not have to understand every statement, because the server checks
// each type that follows from its result.

// clauseWords end an expression, unless they are within the arguments of a function.
const clauseWords = "SELECT DISTINCT VALUES SET FROM WHERE AS ON RETURNING GROUP HAVING ORDER LIMIT OFFSET UNION CALL"

// isAny reports whether a token is in a list that is separated by spaces.
func (t token) isAny(list string) bool { return slices.Contains(strings.Fields(list), t.text) }

// expression is a sequence of tokens.
type expression []token

func (e expression) hasAny(list string) bool {
	return slices.ContainsFunc(e, func(t token) bool { return t.isAny(list) })
}

// level is the inside of a pair of brackets, or the whole statement.
type level struct {
	// isList is false for the brackets within an expression, such as those of a function.
	isList bool
	// clause is the last of clauseWords, and start the first token of the present expression.
	clause string
	start  int
	// isAssigned says that the present item of a SET clause has had its equals sign.
	isAssigned bool
}

// findExpression returns the whole value of a column, or the whole condition, that includes a token.
func (s *statement) findExpression(at int) expression {
	levels := []level{{isList: true}}
	for i, t := range s.tokens {
		l := &levels[len(levels)-1]
		isClosing := t.isAny(") ]") && len(levels) > 1
		isAssignment := t.text == "=" && l.clause == "SET" && !l.isAssigned
		l.isList = l.isList || t.isAny("SELECT VALUES SET")
		if l.isList && (isClosing || isAssignment || t.text == "," || t.isAny(clauseWords)) {
			if l.start <= at && at < i {
				return s.tokens[l.start:i]
			}
			l.start, l.isAssigned = i+1, isAssignment
		}
		switch {
		case isClosing:
			levels = levels[:len(levels)-1]
		case t.isAny("( ["):
			isRow := l.start == i && (l.clause == "VALUES" || l.isAssigned && s.peekToken(i-2).text == ")")
			levels = append(levels, level{isList: isRow || l.clause == "CALL", start: i + 1})
		case t.isAny(clauseWords):
			l.clause = t.text
		}
	}
	return s.tokens[min(levels[0].start, at):]
}

// peekToken returns the zero value beyond the ends of the statement.
func (s *statement) peekToken(i int) token {
	if i < 0 || i >= len(s.tokens) {
		return token{}
	}
	return s.tokens[i]
}

// hasChosenType reports whether the placeholder at a token has a cast, or is a key that a column has to equal. With another type than
// that of the column, the server would not use its index.
func (s *statement) hasChosenType(at int) bool {
	const arithmetic = "+ - * / % ^"
	before, after := s.peekToken(at-1), s.peekToken(at+1)
	for n := 1; before.text == "(" && after.text == ")" && s.peekToken(at-n-1).kind != wordToken; n++ { // as in (${payload.n})::integer
		before, after = s.peekToken(at-n-1), s.peekToken(at+n+1)
	}
	isName := func(i int) bool { return s.peekToken(i).kind == wordToken || s.peekToken(i).kind == quotedToken }
	hasCast := after.text == ":" || after.text == "AS" && s.peekToken(at-2).text == "CAST"
	followsKey := before.text == "=" && isName(at-2) && !after.isAny(arithmetic)
	precedesKey := after.text == "=" && isName(at+2) && !before.isAny(arithmetic)
	return hasCast || followsKey || precedesKey
}

// expectsFractions reports whether an expression for an integer column is meant to turn fractions into whole numbers.
func (e expression) expectsFractions() bool {
	return e.hasAny("ROUND FLOOR CEIL CEILING TRUNC") || e.hasAny("* < >") && !e.hasAny("/")
}
