package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// This file chooses the types of the parameters. The server infers integer from COALESCE($1, 0) and $1/10, which would refuse 21.5 and
// turn 215 into 21. Such a parameter is therefore declared as numeric.

// typingLifetime is the time after which the types are chosen again, because the column behind an expression may have changed.
const typingLifetime = time.Minute

// typing has the types that the sink declares, with 0 for those that the server infers.
type typing struct {
	declared []uint32
	// described are all types at the time of the choice.
	described []uint32
	chosenAt  time.Time
}

// baseType is a type without its domains.
type baseType struct {
	oid uint32
	// element is 0 unless the type is an array.
	element uint32
}

// describe asks the server for the types of the parameters. An error here is never the fault of a message. A statement of the
// user's must be described outside of a transaction, which a refused type would abort.
func (c *connection) describe(ctx context.Context, s *statement) (*query, error) {
	types, err := c.findTypes(ctx, s)
	if err != nil {
		return nil, err
	}
	q := &query{statement: s}
	for i, oid := range types {
		base, err := c.findBaseType(ctx, oid)
		if err != nil {
			return nil, err
		}
		q.addParameter(s.parameters[i], oid, base)
	}
	return q, nil
}

func (c *connection) findTypes(ctx context.Context, s *statement) ([]uint32, error) {
	if time.Since(c.typing.chosenAt) < typingLifetime {
		types, err := c.inferTypes(ctx, s.sql, c.typing.declared)
		if err != nil || slices.Equal(types, c.typing.described) {
			return types, err
		}
	}
	t := typing{declared: make([]uint32, len(s.parameters)), chosenAt: time.Now()}
	err := c.resolveAmbiguity(ctx, s, &t)
	for i := 0; i < len(s.parameters) && err == nil && s.tokens != nil; i++ {
		err = c.widenInteger(ctx, s, &t, i)
	}
	if err != nil {
		return nil, err
	}
	c.typing = t
	return t.described, nil
}

func (c *connection) inferTypes(ctx context.Context, sql string, declared []uint32) ([]uint32, error) {
	description, err := c.conn.Prepare(ctx, "", sql, declared)
	if err != nil {
		return nil, err
	}
	if len(description.ParamOIDs) != len(declared) {
		return nil, errors.New("the server and the sink disagree on the placeholders of the statement: check its quotes and backslashes")
	}
	return description.ParamOIDs, nil
}

// probeTypes is inferTypes for a guess. It returns nil if the server finds the guess invalid.
func (c *connection) probeTypes(ctx context.Context, sql string, declared []uint32) ([]uint32, error) {
	types, err := c.inferTypes(ctx, sql, declared)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && slices.Contains([]string{"0A", "22", "42"}, e.Code[:min(2, len(e.Code))]) {
		return nil, nil
	}
	return types, err
}

// resolveAmbiguity sets the first types. The server finds none for an expression that has only placeholders, such as $1 * $2. Its error
// points to the expression, whose fields are then taken for numbers. If that does not help, the first error is the useful one.
func (c *connection) resolveAmbiguity(ctx context.Context, s *statement, t *typing) (first error) {
	for {
		types, err := c.inferTypes(ctx, s.sql, t.declared)
		if err == nil {
			t.described = types
			return nil
		}
		if first == nil {
			first = err
		}
		e, ok := errors.AsType[*pgconn.PgError](err)
		if !ok || !hasCode(e, ambiguousFunction, datatypeMismatch) || !s.declareNumbers(t.declared, int(e.Position)) {
			return first
		}
	}
}

// declareNumbers declares the fields of the expression at a position, which counts characters from 1. It reports whether any was new.
func (s *statement) declareNumbers(declared []uint32, position int) (hasChanged bool) {
	characters := []rune(s.sql)
	if s.tokens == nil || position < 1 || position > len(characters) {
		return false
	}
	offset := len(string(characters[:position-1]))
	for i, p := range s.parameters {
		e := s.findExpression(p.token)
		if p.isData() && declared[i] == 0 && !s.hasChosenType(p.token) && e[0].start <= offset && offset < e[len(e)-1].end {
			declared[i], hasChanged = pgtype.NumericOID, true
		}
	}
	return hasChanged
}

// widenInteger gives a parameter the widest type that its expression accepts. If the result goes into an integer column, the
// parameter stays a whole number, because the server would round a fraction silently.
func (c *connection) widenInteger(ctx context.Context, s *statement, t *typing, i int) error {
	p := s.parameters[i]
	e := s.findExpression(p.token)
	if !p.isData() || !isInteger(t.described[i]) || len(e) == 1 || s.hasChosenType(p.token) {
		return nil
	}
	column, err := c.findDestination(ctx, s, e, t.described)
	if err != nil {
		return err
	}
	candidates := []uint32{pgtype.NumericOID, pgtype.Int8OID}
	if (isInteger(column.oid) || isInteger(column.element)) && !e.expectsFractions() {
		candidates = candidates[1:]
	}
	for _, oid := range candidates {
		declared := slices.Clone(t.declared)
		declared[i] = oid
		if types, err := c.probeTypes(ctx, s.sql, declared); err != nil || types != nil {
			t.declared, t.described = declared, types
			return err
		}
	}
	return nil
}

// findDestination returns the type that the server expects in the place of an expression, or the zero value.
func (c *connection) findDestination(ctx context.Context, s *statement, e expression, types []uint32) (baseType, error) {
	sql := fmt.Sprintf("%s $%d %s", s.sql[:e[0].start], len(types)+1, s.sql[e[len(e)-1].end:])
	probed, err := c.probeTypes(ctx, sql, append(slices.Clone(types), 0))
	if probed == nil {
		return baseType{}, err
	}
	return c.findBaseType(ctx, probed[len(types)])
}

func (c *connection) findBaseType(ctx context.Context, oid uint32) (baseType, error) {
	if base, ok := c.baseTypes[oid]; ok {
		return base, nil
	}
	const sql = `SELECT typtype, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END FROM pg_catalog.pg_type
		WHERE oid = $1::oid AND (typtype = 'd' OR typcategory = 'A')`
	base := baseType{oid: oid}
	rows, err := c.selectRows(ctx, sql, strconv.FormatUint(uint64(oid), 10))
	if err != nil {
		return base, err
	}
	if len(rows) > 0 {
		inner, err := strconv.ParseUint(string(rows[0][1]), 10, 32)
		if err != nil {
			return base, fmt.Errorf("reading the base type of a domain or an array: %w", err)
		}
		if base, err = c.findBaseType(ctx, uint32(inner)); err != nil {
			return base, err
		}
		if isDomain := string(rows[0][0]) == "d"; !isDomain {
			base = baseType{oid: oid, element: base.oid}
		}
	}
	c.baseTypes[oid] = base
	return base, nil
}
