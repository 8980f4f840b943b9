package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/mqadmin/mqadmin/internal/base/jsonfield"
)

// maxIdentifierLength is the length, in bytes, at which PostgreSQL cuts a name off.
const maxIdentifierLength = 63

func isQuoted(part string) bool { return strings.HasPrefix(part, `"`) }

// table is the table of a sink without a statement of its own.
type table struct {
	name   string // quoted for SQL
	schema string // without quotes; empty for the current one
}

func parseTable(name string) (*table, error) {
	parts := jsonfield.SplitName(name)
	if len(parts) == 0 || len(parts) > 2 {
		return nil, errors.New(`must be a name such as readings, plant.readings or "Line 1"`)
	}
	for i, part := range parts {
		if len(jsonfield.Unquote(part)) > maxIdentifierLength {
			return nil, fmt.Errorf("must have at most %d bytes in each name", maxIdentifierLength)
		}
		if !isQuoted(part) {
			parts[i] = `"` + strings.Map(lowerASCII, part) + `"`
		}
	}
	t := &table{name: strings.Join(parts, ".")}
	if len(parts) > 1 {
		t.schema = jsonfield.Unquote(parts[0])
	}
	return t, nil
}

// lowerASCII folds a letter as PostgreSQL does in a name without quotes.
func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r - 'A' + 'a'
	}
	return r
}

// buildInsert names no column in ON CONFLICT. That would need the privilege SELECT, and would not fit a partitioned table,
// whose unique index must include the time.
func (t *table) buildInsert() *statement {
	insert := "INSERT INTO " + t.name + " (id, received_at, topic, qos, client_id, payload)"
	return &statement{
		command: "INSERT",
		sql:     insert + " VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING",
		bulkSQL: insert + " SELECT id, received_at::timestamptz, topic, qos::smallint, client_id, payload" +
			" FROM unnest($1, $2, $3, $4, $5, $6) AS job (id, received_at, topic, qos, client_id, payload) ON CONFLICT DO NOTHING",
		parameters: []parameter{
			{source: fromID, placeholder: "${id}"},
			{source: fromTime, placeholder: "${received_at}"},
			{source: fromTopic, placeholder: "${topic}"},
			{source: fromQoS, placeholder: "${qos}"},
			{source: fromClientID, placeholder: "${client_id}"},
			{source: fromPayload, placeholder: "${payload}"},
		},
	}
}

// createIfMissing looks for the table first, because even CREATE TABLE IF NOT EXISTS needs the privilege to create tables.
func (t *table) createIfMissing(ctx context.Context, c *connection) (isNew bool, err error) {
	rows, err := c.selectRows(ctx, "SELECT 1 WHERE pg_catalog.to_regclass($1) IS NOT NULL", t.name)
	if err != nil || len(rows) > 0 {
		return false, err
	}
	isNew, err = c.createTable(ctx, t.schema, "CREATE TABLE IF NOT EXISTS "+t.name+` (
		id text COLLATE "C" PRIMARY KEY,
		received_at timestamptz NOT NULL,
		topic text NOT NULL,
		qos smallint NOT NULL,
		client_id text NOT NULL,
		payload bytea NOT NULL)`)
	if err != nil {
		return false, fmt.Errorf("creating the table %s: %w", t.name, err)
	}
	return isNew, nil
}

// describeInsert refuses a table of the user's making in which a message would not be stored exactly once.
func (t *table) describeInsert(ctx context.Context, c *connection, insert *statement) (*query, error) {
	q, err := c.describe(ctx, insert)
	if err != nil {
		return nil, fmt.Errorf("the table %s needs the columns id, received_at, topic, qos, client_id and payload: %w", t.name, err)
	}
	if id := q.baseTypes[0].oid; id != pgtype.TextOID && id != pgtype.VarcharOID {
		return nil, fmt.Errorf("the column id of the table %s must have the type text: choose another table, or give the sink a statement", t.name)
	}
	if err := t.checkPolicies(ctx, c); err != nil {
		return nil, err
	}
	return q, t.checkIndexes(ctx, c)
}

// checkPolicies refuses a table whose row-level security admits no row at all.
func (t *table) checkPolicies(ctx context.Context, c *connection) error {
	const sql = `SELECT 1 FROM pg_catalog.to_regclass($1) AS t WHERE pg_catalog.row_security_active(t::oid)
		AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_policy WHERE polrelid = t AND polcmd IN ('a', '*'))`
	rows, err := c.selectRows(ctx, sql, t.name)
	if len(rows) > 0 {
		return fmt.Errorf("the table %s has row-level security, but no policy for INSERT: create one for the user in the URL", t.name)
	}
	return err
}

// selectUniqueIndexes returns the name of each index that ON CONFLICT considers, whether it has the column id, whether it has a column
// that the server fills, such as a serial number, and whether it covers all rows.
const selectUniqueIndexes = `SELECT i.indexrelid::regclass::text,
		coalesce(bool_or(a.attname = 'id'), false),
		coalesce(bool_or((a.atthasdef AND a.attgenerated = '' OR a.attidentity <> '')
			AND a.attname NOT IN ('id', 'received_at', 'topic', 'qos', 'client_id', 'payload')), false),
		i.indisvalid AND i.indpred IS NULL
	FROM pg_catalog.pg_index i
	LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.indkey[0:i.indnkeyatts - 1])
	WHERE i.indrelid = pg_catalog.to_regclass($1) AND (i.indisunique OR i.indisexclusion)
	GROUP BY 1, 4`

func (t *table) checkIndexes(ctx context.Context, c *connection) error {
	indexes, err := c.selectRows(ctx, selectUniqueIndexes, t.name)
	if err != nil {
		return err
	}
	isTrue := func(value []byte) bool { return string(value) == "t" }
	recognizesRepeats := false
	for _, index := range indexes {
		hasID, hasServerValue, isComplete := isTrue(index[1]), isTrue(index[2]), isTrue(index[3])
		switch {
		case hasServerValue: // it never conflicts
		case !hasID:
			return fmt.Errorf("the unique index %s lacks the column id, so the table %s would discard different messages as repeats: "+
				"drop the index, or give the sink a statement", index[0], t.name)
		case isComplete:
			recognizesRepeats = true
		}
	}
	if !recognizesRepeats {
		return fmt.Errorf("the table %s cannot recognize repeated messages: run CREATE UNIQUE INDEX ON %[1]s (id, received_at)", t.name)
	}
	return nil
}
