package dbpool

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/gomodule/redigo/redis"

	"github.com/mqadmin/mqadmin/internal/netio"
)

// Redis is a pool of connections to Redis.
type Redis struct {
	link *link
	pool *redis.Pool
}

// redisConn is a connection that reports whether the server has closed it.
type redisConn struct {
	redis.ConnWithContext
	nc net.Conn
}

// probeKey is read to find out whether the server is back. It looks like the key of a login,
// because the user may be allowed nothing else, not even PING.
const probeKey = `["","*",""]`

// OpenRedis returns a pool. It does not connect yet.
func OpenRedis(s Settings) (*Redis, error) {
	number := 0
	if s.Database != "" {
		var err error
		if number, err = strconv.Atoi(s.Database); err != nil {
			return nil, errors.New("the Redis database must be a number")
		}
	}
	options := []redis.DialOption{
		redis.DialUsername(s.User), redis.DialPassword(s.Password.Reveal()), redis.DialDatabase(number),
		redis.DialReadTimeout(s.timeout()), redis.DialWriteTimeout(s.timeout()),
	}
	if t := s.config(); t != nil {
		options = append(options, redis.DialUseTLS(true), redis.DialTLSConfig(t))
	}
	r := &Redis{}
	r.pool = &redis.Pool{
		MaxIdle: s.poolSize(), IdleTimeout: idleTime,
		DialContext: func(ctx context.Context) (redis.Conn, error) {
			var nc net.Conn
			c, err := redis.DialContext(ctx, "tcp", s.Address(), append(options[:len(options):len(options)],
				redis.DialContextFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
					var err error
					nc, err = (&net.Dialer{Timeout: s.timeout()}).DialContext(ctx, network, address)
					return nc, err
				}))...)
			if err != nil {
				return nil, err
			}
			return &redisConn{c.(redis.ConnWithContext), nc}, nil
		},
		TestOnBorrow: func(c redis.Conn, _ time.Time) error {
			if netio.PeerClosed(c.(*redisConn).nc) {
				return net.ErrClosed
			}
			return nil
		},
	}
	r.link = newLink(s, func(ctx context.Context) error { _, err := r.do(ctx, "GET", probeKey); return err }, explainRedis)
	return r, nil
}

// Close ends all connections.
func (r *Redis) Close() {
	r.link.close()
	_ = r.pool.Close() // nothing is written that could be lost
}

// Do runs a command. The answer has strings, int64, []any and nil.
func (r *Redis) Do(ctx context.Context, command string, args ...string) (reply any, err error) {
	err = r.link.do(ctx, func(ctx context.Context) error {
		reply, err = r.do(ctx, command, args...)
		return err
	})
	return reply, err
}

func (r *Redis) do(ctx context.Context, command string, args ...string) (any, error) {
	c, err := r.pool.GetContext(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close() //nolint:errcheck // it goes back to the pool
	list := make([]any, len(args))
	for i, a := range args {
		list[i] = a
	}
	reply, err := redis.DoContext(c, ctx, command, list...)
	return asStrings(reply), err
}

// asStrings replaces the byte slices of an answer.
func asStrings(v any) any {
	switch v := v.(type) {
	case []byte:
		return string(v)
	case []any:
		for i := range v {
			v[i] = asStrings(v[i])
		}
	}
	return v
}

// explainRedis knows the first word of errors.
func explainRedis(err error) *Error {
	e, ok := errors.AsType[redis.Error](err)
	if !ok {
		return nil
	}
	word, _, _ := strings.Cut(string(e), " ")
	if strings.Contains(string(e), "invalid password") || strings.Contains(string(e), "without any password") {
		word = "WRONGPASS"
	}
	if strings.Contains(string(e), "max number of clients") {
		return &Error{Kind: ConnectionLimit, Err: err}
	}
	if strings.Contains(string(e), "DB index") {
		return &Error{Kind: NoDatabase, Err: err}
	}
	return byCode(map[string]Kind{
		"WRONGPASS": Credentials, "NOAUTH": Credentials, "NOPERM": Forbidden, "LOADING": Away, "MASTERDOWN": Away, "CLUSTERDOWN": Away,
	}, word, err)
}
