package databasetest

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// Query runs statements on PostgreSQL. It returns the rows of the last one as psql --no-align does, with NULL for a null value.
func (s *Server) Query(t testing.TB, sql string) []string {
	t.Helper()
	conn, err := pgconn.Connect(t.Context(), s.URL()+"?sslmode=disable&timezone=UTC")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context()) //nolint:errcheck // the results are complete
	results, err := conn.Exec(t.Context(), sql).ReadAll()
	if err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	var lines []string
	for _, row := range results[len(results)-1].Rows {
		columns := make([]string, len(row))
		for i, value := range row {
			columns[i] = string(value)
			if value == nil {
				columns[i] = "NULL"
			}
		}
		lines = append(lines, strings.Join(columns, "|"))
	}
	return lines
}
