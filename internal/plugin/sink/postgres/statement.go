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
