package dbpool_test

import (
	"errors"
	"testing"

	"github.com/bradfitz/gomemcache/memcache"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestSystemMemcachedOutage: scripts learn at once that Memcached is away, and use it again when it is back.
// The outages of the other databases are tested in package logins.
func TestSystemMemcachedOutage(t *testing.T) {
	server := databasetest.Memcached(t)
	m := dbpool.OpenMemcached(server.Settings)
	defer m.Close()
	set := func() error {
		return m.Do(t.Context(), func(c *memcache.Client) error { return c.Set(&memcache.Item{Key: "k", Value: []byte("v")}) })
	}
	if err := set(); err != nil {
		t.Fatal(err)
	}
	server.Kill(t)
	err := set()
	if e, ok := errors.AsType[*dbpool.Error](err); !ok || e.Kind != dbpool.Away {
		t.Errorf("while it is away: %v", err)
	}
	server.Start(t)
	poll.UntilNil(t, "the server is used again", set)
}
