package logins

import (
	"context"
	"fmt"
	"math"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

// anyClient is the client id of rows that are for all clients of a user.
const anyClient = "*"

// table is vmq_auth_acl of PostgreSQL, CockroachDB, MySQL or MariaDB.
type table struct {
	db    *dbpool.SQL
	query *dbpool.Statement
	// limitLast: the parameters for the longest ACL follow the others.
	limitLast bool
}

func openTable(d Database) (*table, error) {
	if d.Kind == "mysql" || d.Kind == "mysql2" {
		db, err := dbpool.OpenMySQL(d.Settings)
		if err != nil {
			return nil, err
		}
		return &table{db: db, query: db.Statement("SELECT client_id, password, LEFT(publish_acl, ?), LEFT(subscribe_acl, ?) FROM vmq_auth_acl" +
			" WHERE mountpoint = ? AND username = ? AND client_id IN (?, '*')")}, nil
	}
	db, err := dbpool.OpenPostgres(d.Settings)
	if err != nil {
		return nil, err
	}
	return &table{db: db, limitLast: true, query: db.Statement("SELECT client_id, password, left(publish_acl::text, $4::int), " +
		"left(subscribe_acl::text, $4::int)" +
		" FROM vmq_auth_acl WHERE mountpoint = $1 AND username = $2 AND client_id IN ($3, '*')")}, nil
}

func (t *table) close() { t.db.Close() }

func (t *table) find(ctx context.Context, c *hook.Client, limit int) ([]row, error) {
	if limit == 0 || limit == math.MaxInt32 {
		limit = math.MaxInt32 - 1
	}
	longest := int64(limit + 1)
	args := []any{longest, longest, c.ID.Mountpoint, c.Username, c.ID.ClientID}
	if t.limitLast {
		args = append(args[2:], longest)
	}
	answer, err := t.query.Execute(ctx, args...)
	if err != nil {
		return nil, err
	}
	var own, all []row
	for _, columns := range answer.Rows {
		r := row{hash: text(columns[1]), publish: text(columns[2]), subscribe: text(columns[3])}
		if text(columns[0]) == anyClient {
			all = append(all, r)
		} else {
			own = append(own, r)
		}
	}
	return append(own, all...), nil
}

// text returns a column as text, NULL as none.
func text(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case string:
		return v
	}
	return fmt.Sprint(v)
}

// crypt has PostgreSQL's pgcrypto compare a password: it knows hashes that nothing else does.
func (t *table) crypt(ctx context.Context, hash string, password []byte) (bool, error) {
	if !isText(password) {
		return false, nil // PostgreSQL has no such texts
	}
	answer, err := t.db.Execute(ctx, "SELECT crypt($1::text, $2::text) = $2::text", string(password), hash)
	if err != nil {
		return false, err
	}
	ok, _ := answer.Rows[0][0].(bool)
	return ok, nil
}
