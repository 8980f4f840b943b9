package logins

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

func TestHashesAtOnce(t *testing.T) {
	for _, x := range []struct {
		host              string
		pool, cores, want int
	}{
		{"db.example.com", 5, 2, 4},
		{"db.example.com", 1, 2, 1},
		{"127.0.0.1", 5, 2, 1},
		{"::1", 5, 16, 4},
		{"localhost", 50, 16, 8},
		{"localhost", 5, 1, 1},
	} {
		d := Database{Settings: dbpool.Settings{Host: x.host, PoolSize: x.pool}}
		if got := d.hashesAtOnce(x.cores); got != x.want {
			t.Errorf("%+v: %d", x, got)
		}
	}
}
