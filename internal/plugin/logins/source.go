package logins

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// Database is one that has users.
type Database struct {
	// Kind is its name in vmq_diversity.auth_KIND.enabled.
	Kind string
	dbpool.Settings
	// Method is how passwords are stored: the value of password_hash_method.
	Method string
	// Certificates changes with the certificates in the TLS configuration, which cannot be
	// compared.
	Certificates string
}

// equal reports whether the settings of two databases are the same.
func (d Database) equal(o Database) bool {
	d.OnChange, o.OnChange, d.TLS, o.TLS = nil, nil, nil, nil
	return reflect.DeepEqual(d, o)
}

// hashesAtOnce returns the number of hashes that the database may compute at the same time. One
// connection stays free for other queries, and a database on this machine leaves half of the cores
// to messages.
func (d Database) hashesAtOnce(cores int) int {
	n := max(1, d.PoolSize-1)
	if ip := net.ParseIP(d.Host); d.Host == "localhost" || ip != nil && ip.IsLoopback() {
		n = min(n, max(1, cores/2))
	}
	return n
}

// row has the data of a client in a database.
type row struct {
	// hash of the password, empty if there is none.
	hash string
	// publish and subscribe are JSON.
	publish, subscribe string
	// invalid is errRow if nothing can be read in it.
	invalid error
}

// errRow says that a row has something that only its author can correct.
var errRow = errors.New("invalid record in the database")

// finder looks up the rows of users in one kind of database.
type finder interface {
	// find returns the rows for the client: first its own, then that for all clients of
	// the user. Texts of more than limit bytes may be cut.
	find(ctx context.Context, c *hook.Client, limit int) ([]row, error)
	close()
}

// source is a database that is open.
type source struct {
	Database
	finder
	log    *problemLog
	checks *authfile.Checks // of hashes that the database makes
	seen   atomic.Pointer[string]
	decoy  authfile.Right
}

// open returns the source without waiting for the server.
func (l *Logins) open(d Database) (*source, error) {
	s := &source{Database: d, log: newProblemLog(l.log, d)}
	s.checks = authfile.NewChecks(d.hashesAtOnce(runtime.GOMAXPROCS(0)), l.metrics)
	d.OnChange = s.log.onChange
	var err error
	switch d.Kind {
	case "postgres", "cockroachdb", "mysql", "mysql2":
		s.finder, err = openTable(d)
	case "mongodb":
		s.finder, err = openDocuments(d)
	case "redis":
		s.finder, err = openKeys(d)
	default:
		err = errors.New("unknown database type")
	}
	return s, err
}

// hashOf returns the queue in which the slow password checks of this source wait.
func (s *source) hashOf(l *Logins) *authfile.Checks {
	if s.Method == methodCrypt {
		return s.checks
	}
	return l.checks
}

// verify compares a password with a stored hash.
func (s *source) verify(ctx context.Context, hash string, password []byte) (bool, error) {
	if s.Method == methodCrypt {
		return s.finder.(*table).crypt(ctx, hash, password)
	}
	return verifyHash(s.Method, hash, password)
}

// explain logs a problem and returns it in words for the operator.
func (s *source) explain(err error) error {
	e, ok := errors.AsType[*dbpool.Error](err)
	if !ok {
		return fmt.Errorf("%s at %s: %w", s.Kind, s.Address(), err)
	}
	s.log.write(e)
	return fmt.Errorf("%s at %s %s", s.Kind, s.Address(), e.Kind)
}

// newEntry builds the permissions of a client from its row.
func (l *Logins) newEntry(from *origin, r *row, c *hook.Client, limit int) (rights.Entry, error) {
	src := from.source
	e := rights.Entry{Username: c.Username, HasUsername: c.HasUsername, Since: time.Now(), Origin: from}
	if limit > 0 && max(len(r.publish), len(r.subscribe)) > limit {
		src.log.warn("the ACL of a client is too large, so the client is refused", c, fmt.Sprintf("shorten the ACL, or raise "+
			"vmq_diversity.max_acl_size (%d)", limit), nil)
		return e, fmt.Errorf("the client's ACL in %s exceeds %d bytes (vmq_diversity.max_acl_size)", src.Kind, limit)
	}
	acl, err := l.acls.parse(r.publish, r.subscribe, c.Version)
	if err != nil {
		src.log.warn("some entries in a client's ACL are invalid", c, "fix the client's record in the database", err)
	}
	e.ACL = acl
	return e, nil
}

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

// documents is the collection vmq_acl_auth of MongoDB.
type documents struct{ db *dbpool.Mongo }

func openDocuments(d Database) (*documents, error) {
	db, err := dbpool.OpenMongo(d.Settings)
	return &documents{db}, err
}

func (m *documents) close() { m.db.Close() }

func (m *documents) find(ctx context.Context, c *hook.Client, _ int) ([]row, error) {
	for _, id := range []string{c.ID.ClientID, anyClient} {
		doc, err := m.db.FindOne(ctx, "vmq_acl_auth", map[string]any{"mountpoint": c.ID.Mountpoint, "client_id": id, "username": c.Username}, nil)
		if err != nil {
			return nil, err
		}
		if doc != nil {
			hash, _ := doc["passhash"].(string)
			return []row{{hash: hash, publish: toJSON(doc["publish_acl"]), subscribe: toJSON(doc["subscribe_acl"])}}, nil
		}
	}
	return nil, nil
}

// toJSON returns the text of a list, empty if there is none.
func toJSON(v any) string {
	if v == nil {
		return ""
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "a value that cannot be represented in JSON"
	}
	return string(text)
}

// keys are those of Redis: ["mountpoint","client","user"].
type keys struct{ db *dbpool.Redis }

func openKeys(d Database) (*keys, error) {
	db, err := dbpool.OpenRedis(d.Settings)
	return &keys{db}, err
}

func (k *keys) close() { k.db.Close() }

func (k *keys) find(ctx context.Context, c *hook.Client, _ int) ([]row, error) {
	for _, id := range []string{c.ID.ClientID, anyClient} {
		value, err := k.db.Do(ctx, "GET", keyOf(c.ID.Mountpoint, id, c.Username))
		if err != nil {
			return nil, err
		}
		text, ok := value.(string)
		if !ok {
			continue
		}
		var v struct {
			Hash      string          `json:"passhash"`
			Publish   json.RawMessage `json:"publish_acl"`
			Subscribe json.RawMessage `json:"subscribe_acl"`
		}
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			return []row{{invalid: fmt.Errorf("%w: the value that is stored under the client's key is not valid JSON: %w", errRow, err)}}, nil
		}
		return []row{{hash: v.Hash, publish: string(v.Publish), subscribe: string(v.Subscribe)}}, nil
	}
	return nil, nil
}

// keyOf writes the list as VerneMQ's scripts do: without blanks, and with "&", "<" and ">"
// as they are.
func keyOf(parts ...string) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(parts) // texts can always be written
	return strings.TrimSuffix(b.String(), "\n")
}
