// Package pghosts connects to one of several PostgreSQL servers. The driver tries them in a fixed order with a fixed timeout, so
// a silent server could use up the caller's time in every attempt.
package pghosts

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Chooser remembers the server that has last accepted a connection. The zero value is ready for use.
type Chooser struct {
	lastGood atomic.Value // host:port
}

// Connect tries the last good server first, and gives each address an equal share of the time that ctx has left.
func (c *Chooser) Connect(ctx context.Context, config *pgconn.Config) (*pgconn.PgConn, error) {
	config = config.Copy()
	hosts := append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
	lookups := resolveHosts(ctx, config, hosts)
	attempts, addresses := c.planAttempts(hosts, lookups)
	config.Host, config.Port, config.TLSConfig = attempts[0].Host, attempts[0].Port, attempts[0].TLSConfig
	config.Fallbacks = attempts[1:]
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) {
		if l := lookups[host]; l != nil {
			return l.addresses, l.err
		}
		return []string{host}, nil
	}
	config.ConnectTimeout = shareTime(ctx, config.ConnectTimeout, addresses)
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err == nil {
		c.lastGood.Store(conn.Conn().RemoteAddr().String())
	}
	return conn, err
}

type lookup struct {
	addresses []string
	err       error
}

// resolveHosts looks up all names at once, because a name server can be silent too.
func resolveHosts(ctx context.Context, config *pgconn.Config, hosts []*pgconn.FallbackConfig) map[string]*lookup {
	lookups := map[string]*lookup{}
	for _, h := range hosts {
		lookups[h.Host] = &lookup{addresses: []string{h.Host}}
	}
	if limit := shareTime(ctx, config.ConnectTimeout, len(lookups)); limit > 0 && len(lookups) > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	var running sync.WaitGroup
	for host, l := range lookups {
		if network, _ := pgconn.NetworkAddress(host, 0); network != "unix" {
			running.Go(func() { l.addresses, l.err = config.LookupFunc(ctx, host) })
		}
	}
	running.Wait()
	return lookups
}

// planAttempts keeps the attempts with and without TLS on one address together, so that the driver gives them one timeout.
func (c *Chooser) planAttempts(hosts []*pgconn.FallbackConfig, lookups map[string]*lookup) (attempts []*pgconn.FallbackConfig, addresses int) {
	var order []string
	byAddress := map[string][]*pgconn.FallbackConfig{}
	for _, h := range hosts {
		found := lookups[h.Host].addresses
		if len(found) == 0 {
			attempts = append(attempts, h) // the driver reports the error of the lookup
		}
		for _, ip := range found {
			attempt, address := *h, net.JoinHostPort(ip, strconv.Itoa(int(h.Port)))
			if len(found) > 1 {
				attempt.Host = ip // TLSConfig still has the name
			}
			if byAddress[address] == nil {
				order = append(order, address)
			}
			byAddress[address] = append(byAddress[address], &attempt)
		}
	}
	lastGood, _ := c.lastGood.Load().(string)
	if i := slices.Index(order, lastGood); i > 0 {
		order = slices.Concat(order[i:], order[:i])
	}
	for _, address := range order {
		attempts = append(attempts, byAddress[address]...)
	}
	return attempts, len(order)
}

// shareTime lowers a limit, of which 0 means none, to one of n parts of the remaining time.
func shareTime(ctx context.Context, limit time.Duration, n int) time.Duration {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline || n < 2 {
		return limit
	}
	share := time.Until(deadline) / time.Duration(n)
	return min(cmp.Or(limit, share), share)
}
