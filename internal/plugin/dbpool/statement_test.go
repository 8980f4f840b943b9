package dbpool_test

import (
	"errors"
	"fmt"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// TestSystemStatement: callers that come together get each their own answer, and errors only of their own.
func TestSystemStatement(t *testing.T) {
	db, err := dbpool.OpenPostgres(databasetest.Postgres(t).Settings)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	half := db.Statement("SELECT $1::int / 2, $2::text")
	var group errgroup.Group
	for i := range 500 {
		group.Go(func() error {
			if i%50 == 7 {
				_, err := half.Execute(t.Context(), "seven", "")
				if e, ok := errors.AsType[*dbpool.Error](err); !ok || e.Kind != dbpool.Failed {
					return fmt.Errorf("a number that is none: %w", err)
				}
				return nil
			}
			r, err := half.Execute(t.Context(), int64(2*i), strconv.Itoa(i))
			if err != nil {
				return err
			}
			if len(r.Rows) != 1 || r.Rows[0][0] != int64(i) || r.Rows[0][1] != strconv.Itoa(i) {
				return fmt.Errorf("%d: %v", i, r.Rows)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
}

// TestSystemStatementIsLost: a statement that a connection has prepared may become invalid.
func TestSystemStatementIsLost(t *testing.T) {
	for name, change := range map[string]string{
		"a pooler gives another connection": "DEALLOCATE ALL",
		"a column has another type":         "ALTER TABLE lost ALTER COLUMN n TYPE text",
	} {
		t.Run(name, func(t *testing.T) {
			s := databasetest.Postgres(t).Settings
			s.PoolSize = 1
			db, err := dbpool.OpenPostgres(s)
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			for _, q := range []string{"DROP TABLE IF EXISTS lost", "CREATE TABLE lost (n int)", "INSERT INTO lost VALUES (7)"} {
				if _, err := db.Execute(t.Context(), q); err != nil {
					t.Fatal(err)
				}
			}
			all := db.Statement("SELECT n FROM lost")
			for i := range 4 {
				if i == 2 {
					if _, err := db.Execute(t.Context(), change); err != nil {
						t.Fatal(err)
					}
				}
				r, err := all.Execute(t.Context())
				if err != nil {
					t.Fatalf("call %d: %v", i, err)
				}
				if got := fmt.Sprint(r.Rows); got != "[[7]]" {
					t.Errorf("call %d: %s", i, got)
				}
			}
		})
	}
}
