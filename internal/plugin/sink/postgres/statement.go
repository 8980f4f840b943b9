package postgres

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// statement is SQL in which parameters such as $1 have replaced the placeholders.
type statement struct {
	command    string // the first word, in upper case
	sql        string
	parameters []parameter
	// tokens are those of sql, without spaces and comments. The statement for a table has none.
	tokens []token
	// bulkSQL does the same for many rows, with an array for each parameter. Only the statement for a table has it.
	bulkSQL string
}

// token is a part of statement.sql. A word is in upper case.
type token struct {
	kind       tokenKind
	text       string
	start, end int
}

type tokenKind uint8

const (
	otherToken tokenKind = iota
	spaceToken
	commentToken
	quotedToken // a string constant or a quoted name
	wordToken
	placeholderToken
	positionalToken // $1
	semicolonToken
)

// parseStatement gives each placeholder a parameter of its own, so that one value can be used with several types.
// Its errors continue a sentence that begins with the name of the field.
func parseStatement(text string) (*statement, error) {
	if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return nil, errors.New("must be text in UTF-8")
	}
	s := &statement{}
	var sql strings.Builder
	hasEnded := false
	for text != "" {
		kind, length := scanToken(text)
		if length == 0 {
			return nil, fmt.Errorf("has a quote, comment or placeholder that is not closed: %.20s", text)
		}
		token := text[:length]
		text = text[length:]
		if err := checkToken(kind, token, hasEnded); err != nil {
			return nil, err
		}
		switch kind {
		case semicolonToken:
			hasEnded = true
			continue
		case placeholderToken:
			p, err := parsePlaceholder(token)
			if err != nil {
				return nil, err
			}
			p.placeholder, p.token = token, len(s.tokens)
			s.parameters = append(s.parameters, p)
			token = fmt.Sprintf(" $%d ", len(s.parameters))
		case wordToken:
			if s.command == "" {
				s.command = strings.ToUpper(token)
			}
		default:
		}
		s.addToken(kind, token, sql.Len())
		sql.WriteString(token)
	}
	s.sql = sql.String()
	return s, s.check()
}

func (s *statement) addToken(kind tokenKind, text string, start int) {
	if kind != spaceToken && kind != commentToken {
		s.tokens = append(s.tokens, token{kind, strings.ToUpper(text), start, start + len(text)})
	}
}

func checkToken(kind tokenKind, token string, hasEnded bool) error {
	isBlank := kind == spaceToken || kind == commentToken || kind == semicolonToken
	switch {
	case hasEnded && !isBlank:
		return errors.New("must be one statement; combine several with WITH, or call a function")
	case kind == quotedToken && strings.Contains(token, "${"):
		return errors.New("has a placeholder inside quotes; values are bound as parameters, so write ${topic} instead of '${topic}', and join texts with ||")
	case kind == commentToken && strings.Contains(token, "${"):
		return errors.New("has a placeholder inside a comment; remove it")
	case kind == positionalToken:
		return fmt.Errorf("has the parameter %s; use a placeholder such as ${payload} instead", token)
	}
	return nil
}

func (s *statement) check() error {
	if !slices.Contains([]string{"INSERT", "UPDATE", "DELETE", "MERGE", "WITH", "SELECT", "CALL"}, s.command) {
		return errors.New("must begin with INSERT, UPDATE, DELETE, MERGE, WITH, SELECT or CALL")
	}
	if len(s.parameters) == 0 {
		return errors.New("has no placeholder such as ${payload}; in a shell, put the statement in single quotes or in a file")
	}
	return nil
}

// The tokens of PostgreSQL's lexical structure, as far as they decide where a placeholder can be.
var (
	spacePattern        = regexp.MustCompile(`^[ \t\n\r\f\v]+`)
	lineCommentPattern  = regexp.MustCompile(`^--[^\n\r]*`)
	escapeStringPattern = regexp.MustCompile(`(?s)^[Ee]'(?:[^'\\]|\\.|'')*'`)
	quotedPattern       = regexp.MustCompile(`^(?:'[^']*'|"[^"]*")`) // a doubled quote reads as two tokens
	dollarQuotePattern  = regexp.MustCompile(`^\$(?:[\pL_][\pL\d_]*)?\$`)
	placeholderPattern  = regexp.MustCompile(`^\$\{(?:"[^"]*"|[^"}])*\}`)
	positionalPattern   = regexp.MustCompile(`^\$\d+`)
	wordPattern         = regexp.MustCompile(`^[\pL_][\pL\d_$]*`)
)

// scanToken returns the first token of a text. Its length is 0 if the token is not closed.
func scanToken(text string) (kind tokenKind, length int) {
	match := func(pattern *regexp.Regexp) int { return len(pattern.FindString(text)) }
	switch {
	case match(spacePattern) > 0:
		return spaceToken, match(spacePattern)
	case strings.HasPrefix(text, "--"):
		return commentToken, match(lineCommentPattern)
	case strings.HasPrefix(text, "/*"):
		return commentToken, measureBlockComment(text)
	case strings.HasPrefix(text, "E'"), strings.HasPrefix(text, "e'"):
		return quotedToken, match(escapeStringPattern)
	case text[0] == '\'', text[0] == '"':
		return quotedToken, match(quotedPattern)
	case strings.HasPrefix(text, "${"):
		return placeholderToken, match(placeholderPattern)
	case match(dollarQuotePattern) > 0:
		return quotedToken, measureDollarQuote(text)
	case match(positionalPattern) > 0:
		return positionalToken, match(positionalPattern)
	case match(wordPattern) > 0:
		length = match(wordPattern)
		if strings.HasPrefix(text[length-1:], "${") { // the dollar sign begins a placeholder
			length--
		}
		return wordToken, length
	case text[0] == ';':
		return semicolonToken, 1
	}
	return otherToken, 1
}

// measureBlockComment follows nested comments.
func measureBlockComment(text string) int {
	depth := 0
	for i := 0; i+1 < len(text); i++ {
		switch text[i : i+2] {
		case "/*":
			depth++
			i++
		case "*/":
			depth--
			i++
		}
		if depth == 0 {
			return i + 1
		}
	}
	return 0
}

func measureDollarQuote(text string) int {
	tag := dollarQuotePattern.FindString(text)
	body, _, isClosed := strings.Cut(text[len(tag):], tag)
	if !isClosed {
		return 0
	}
	return len(body) + 2*len(tag)
}

// The following code finds the expression around a placeholder. It does not have to understand every statement, because the server checks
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
