package dbpool

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgtype"
)

// postgresValue converts the text of a value by its type. Types without an exact counterpart, such as numeric, stay text.
func postgresValue(oid uint32, v []byte) any {
	if v == nil {
		return nil
	}
	text := string(v)
	switch oid {
	case pgtype.BoolOID:
		return text == "t"
	case pgtype.Int8OID, pgtype.Int2OID, pgtype.Int4OID, pgtype.OIDOID:
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	case pgtype.Float4OID, pgtype.Float8OID:
		if f, err := strconv.ParseFloat(text, 64); err == nil {
			return f
		}
	case pgtype.ByteaOID:
		var data []byte
		if err := pgtype.NewMap().Scan(oid, pgtype.TextFormatCode, v, &data); err == nil {
			return string(data)
		}
	case pgtype.TextOID, pgtype.VarcharOID, pgtype.JSONOID, pgtype.JSONBOID:
	default:
		if list, ok := postgresArray(oid, v); ok {
			return list
		}
	}
	return text
}

// postgresArray converts an array of a built-in type to slices, one level for each dimension.
func postgresArray(oid uint32, v []byte) ([]any, bool) {
	types := pgtype.NewMap()
	t, ok := types.TypeForOID(oid)
	if !ok {
		return nil, false
	}
	codec, ok := t.Codec.(*pgtype.ArrayCodec)
	var array pgtype.Array[pgtype.Text]
	if !ok || types.Scan(pgtype.TextArrayOID, pgtype.TextFormatCode, v, &array) != nil {
		return nil, false
	}
	list := make([]any, len(array.Elements))
	for i, e := range array.Elements {
		if e.Valid {
			list[i] = postgresValue(codec.ElementType.OID, []byte(e.String))
		}
	}
	for i := len(array.Dims) - 1; i > 0; i-- {
		var outer []any
		for inner := range slices.Chunk(list, int(array.Dims[i].Length)) {
			outer = append(outer, inner)
		}
		list = outer
	}
	return list, true
}

// encodeArguments returns the arguments of a statement as text. Some strings must be written differently for a
// parameter of type bytea; only then does it ask the server for the types, which takes a round trip.
func (c *postgresConn) encodeArguments(ctx context.Context, query string, args []any) ([][]byte, error) {
	params := asTexts(args)
	if !slices.ContainsFunc(args, isBinary) {
		return params, nil
	}
	statement, err := c.PgConn.Prepare(ctx, "", query, nil)
	if err != nil {
		return nil, err
	}
	for i, oid := range statement.ParamOIDs {
		if oid == pgtype.ByteaOID && i < len(params) && params[i] != nil {
			params[i] = hex.AppendEncode([]byte(`\x`), params[i])
		}
	}
	return params, nil
}

// isBinary reports whether v is a string that the server would not read as the same bytes of a bytea.
func isBinary(v any) bool {
	s, ok := v.(string)
	return ok && (strings.ContainsAny(s, "\\\x00") || !utf8.ValidString(s))
}
