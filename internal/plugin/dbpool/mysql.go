package dbpool

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// OpenMySQL returns a pool for MySQL or MariaDB. It does not connect yet.
func OpenMySQL(s Settings) (*SQL, error) {
	c := mysql.NewConfig()
	c.Net, c.Addr, c.User, c.Passwd, c.DBName = "tcp", s.Address(), s.User, s.Password.Reveal(), s.Database
	c.Timeout, c.TLS = s.timeout(), s.config()
	c.InterpolateParams = true // saves a round trip
	c.Logger = mysqlLogger{}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return newSQL(s, connector, explainMySQL, runMySQL), nil
}

// mysqlLogger drops the library's log, as all errors are also returned.
type mysqlLogger struct{}

// Print implements mysql.Logger.
func (mysqlLogger) Print(v ...any) { slog.Debug("mysql", "message", v) }

func runMySQL(ctx context.Context, c *sql.Conn, query string, args []any) (*Result, error) {
	rows, err := c.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close() //nolint:errcheck // it goes back to the pool
	out := &Result{}
	if out.Columns, err = rows.Columns(); err != nil {
		return nil, err
	}
	types, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	for rows.Next() {
		row := make([]any, len(out.Columns))
		into := make([]any, len(row))
		for i := range row {
			into[i] = &row[i]
		}
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		for i, v := range row {
			if b, ok := v.([]byte); ok {
				row[i] = mysqlValue(types[i], string(b))
			}
		}
		out.Rows = append(out.Rows, row)
	}
	return out, rows.Err()
}

// mysqlValue converts a DECIMAL to a number if the number has the same digits. All other values stay text.
func mysqlValue(column *sql.ColumnType, text string) any {
	const floatDigits = 15
	if column.DatabaseTypeName() != "DECIMAL" {
		return text
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && strings.Contains(text, ".") && len(strings.Trim(text, "-0")) <= floatDigits+len(".") {
		return f
	}
	return text
}

// explainMySQL knows the error numbers.
func explainMySQL(err error) *Error {
	if errors.Is(err, mysql.ErrNoTLS) {
		return &Error{Kind: Handshake, Err: err}
	}
	my, ok := errors.AsType[*mysql.MySQLError](err)
	if !ok {
		return nil
	}
	if my.Number == 1226 && strings.Contains(my.Message, "max_user_connections") { // the number is for all limits of an account
		return &Error{Kind: ConnectionLimit, Err: err}
	}
	return byCode(map[uint16]Kind{
		1040: ConnectionLimit, 1203: ConnectionLimit, 1053: Away, 1129: Away, // 1053 is a shutdown, 1129 a blocked host
		1045: Credentials, 1698: Credentials, 1251: Credentials, 1049: NoDatabase, 1044: NoDatabase,
		1146: Missing, 1054: Missing, 1142: Forbidden, 1143: Forbidden, 3024: Slow, 1969: Slow,
	}, my.Number, err)
}
