package dbpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/mqadmin/mqadmin/internal/netio"
	"github.com/mqadmin/mqadmin/internal/plugin/pghosts"
)

// OpenPostgres returns a pool for PostgreSQL or CockroachDB. It does not connect yet.
func OpenPostgres(s Settings) (*SQL, error) {
	// Otherwise libpq's environment variables replace missing parts of a connection string.
	c, err := pgconn.ParseConfig("host=localhost port=5432 user=- password=- dbname=- sslmode=disable target_session_attrs=any application_name=mqadmin")
	if err != nil {
		return nil, err
	}
	c.Host, c.Port, c.User, c.Password, c.Database = s.Host, uint16(s.Port), s.User, s.Password.Reveal(), s.Database
	c.ConnectTimeout, c.TLSConfig = s.timeout(), s.config()
	db := newSQL(s, &postgresConnector{config: c}, explainPostgres, runPostgres)
	db.together = runPostgresTogether
	return db, nil
}

// postgresConnector makes connections for package sql, which only keeps the pool.
type postgresConnector struct {
	config *pgconn.Config
	hosts  pghosts.Chooser // a name can have several addresses
	pooled atomic.Bool     // a pooler in between hands out other connections for each query
}

// Connect implements driver.Connector.
func (p *postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := p.hosts.Connect(ctx, p.config)
	if err != nil {
		return nil, err
	}
	return &postgresConn{PgConn: c, connector: p, prepared: map[string]*pgconn.StatementDescription{}}, nil
}

// Driver implements driver.Connector.
func (p *postgresConnector) Driver() driver.Driver { return p }

// Open implements driver.Driver.
func (*postgresConnector) Open(string) (driver.Conn, error) { return nil, errOnlyExecute }

var (
	errOnlyExecute = errors.New("statements must be run with SQL.Execute")
	errUnanswered  = errors.New("the server did not respond to every query of a batch")
)

// postgresConn is one connection. Statements use it through sql.Conn.Raw, because the wire protocol
// has all values as text, as plugins need them.
type postgresConn struct {
	*pgconn.PgConn
	connector *postgresConnector
	prepared  map[string]*pgconn.StatementDescription // by the text of the statements
	outdated  bool                                    // prepared statements are not valid any more
}

// Prepare implements driver.Conn.
func (*postgresConn) Prepare(string) (driver.Stmt, error) { return nil, errOnlyExecute }

// Begin implements driver.Conn.
func (*postgresConn) Begin() (driver.Tx, error) { return nil, errOnlyExecute }

// Close implements driver.Conn.
func (c *postgresConn) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), probeInterval)
	defer cancel()
	return c.PgConn.Close(ctx)
}

// IsValid implements driver.Validator.
func (c *postgresConn) IsValid() bool { return !c.IsClosed() && !c.outdated }

// ResetSession implements driver.SessionResetter: a server that was restarted has hung up.
func (c *postgresConn) ResetSession(context.Context) error {
	if c.IsClosed() || netio.PeerClosed(c.Conn()) {
		return driver.ErrBadConn
	}
	return nil
}

// runPostgres leaves nothing prepared.
func runPostgres(ctx context.Context, c *sql.Conn, query string, args []any) (out *Result, err error) {
	err = c.Raw(func(raw any) error {
		conn := raw.(*postgresConn)
		params, err := conn.encodeArguments(ctx, query, args)
		if err == nil {
			out, err = readPostgres(conn.ExecParams(ctx, query, params, nil, nil, nil))
		}
		return err
	})
	return out, err
}

// runPostgresTogether prepares a query once for each connection. PgBouncer may know nothing of
// that: then the query is sent as text.
func runPostgresTogether(ctx context.Context, c *sql.Conn, query string, args [][]any) (out []*Result, err error) {
	err = c.Raw(func(raw any) error {
		out, err = raw.(*postgresConn).runTogether(ctx, query, args)
		return err
	})
	return out, err
}

func (c *postgresConn) runTogether(ctx context.Context, query string, args [][]any) ([]*Result, error) {
	statement, err := c.prepare(ctx, query)
	if err != nil {
		return nil, c.noteProblem(err)
	}
	batch := &pgconn.Batch{}
	for _, a := range args {
		if statement == nil {
			batch.ExecParams(query, asTexts(a), nil, nil, nil)
		} else {
			batch.ExecStatement(statement, asTexts(a), nil, nil)
		}
	}
	results := make([]*Result, 0, len(args))
	reader := c.ExecBatch(ctx, batch)
	for reader.NextResult() {
		r, err := readPostgres(reader.ResultReader())
		if err != nil {
			_ = reader.Close() // the same error
			return nil, c.noteProblem(err)
		}
		results = append(results, r)
	}
	if err := reader.Close(); err != nil {
		return nil, c.noteProblem(err)
	}
	if len(results) != len(args) {
		return nil, &Error{Kind: Failed, Err: errUnanswered}
	}
	return results, nil
}

// prepare returns a prepared statement, nil if the query has to be sent as text.
func (c *postgresConn) prepare(ctx context.Context, query string) (*pgconn.StatementDescription, error) {
	if c.connector.pooled.Load() {
		return nil, nil //nolint:nilnil // there is none
	}
	if s := c.prepared[query]; s != nil {
		return s, nil
	}
	s, err := c.PgConn.Prepare(ctx, "mqadmin_"+strconv.Itoa(len(c.prepared)), query, nil)
	if err == nil {
		c.prepared[query] = s
	}
	return s, err
}

// noteProblem looks whether prepared statements are at fault.
func (c *postgresConn) noteProblem(err error) error {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return err
	}
	switch pg.Code {
	case "26000", "42P05": // the statement is unknown, or there already: it was another connection
		c.connector.pooled.Store(true)
	case "0A000": // the table has other columns than when the statement was prepared
		c.outdated = true
	}
	return err
}

// readPostgres reads the rows of one query.
func readPostgres(r *pgconn.ResultReader) (*Result, error) {
	out := &Result{}
	for r.NextRow() {
		fields, values := r.FieldDescriptions(), r.Values()
		row := make([]any, len(values))
		for i, v := range values {
			row[i] = postgresValue(fields[i].DataTypeOID, v)
		}
		out.Rows = append(out.Rows, row)
	}
	tag, err := r.Close()
	if err != nil {
		return nil, err
	}
	for _, f := range r.FieldDescriptions() {
		out.Columns = append(out.Columns, f.Name)
	}
	out.Changed = tag.RowsAffected()
	out.Command, _, _ = strings.Cut(tag.String(), " ")
	return out, nil
}

// asTexts writes arguments as the server reads them.
func asTexts(args []any) [][]byte {
	params := make([][]byte, len(args))
	for i, a := range args {
		if a != nil {
			params[i] = []byte(asText(a))
		}
	}
	return params
}

// asText writes an argument as all servers read it. Whole floats are numbers of scripts.
func asText(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case int64:
		return strconv.FormatInt(v, 10)
	}
	return fmt.Sprint(v)
}

// explainPostgres knows the codes of SQLSTATE.
func explainPostgres(err error) *Error {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return nil
	}
	switch {
	case pg.Code == "53300", pg.Code == "08P01" && strings.Contains(pg.Message, "no more connections"): // the latter is PgBouncer's
		return &Error{Kind: ConnectionLimit, Err: err}
	case strings.HasPrefix(pg.Code, "08"), strings.HasPrefix(pg.Code, "57P"): // connection, shutdown
		return &Error{Kind: Away, Err: err}
	}
	return byCode(map[string]Kind{
		"28P01": Credentials, "28000": Credentials, "3D000": NoDatabase,
		"42P01": Missing, "42703": Missing, "3F000": Missing, "42883": Missing, "42501": Forbidden, "57014": Slow,
	}, pg.Code, err)
}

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
