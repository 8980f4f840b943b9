package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// LoginsName selects Logins among the scenarios.
const LoginsName = "logins"

const (
	loginUsers    = 2000
	loginParallel = 64
)

// loginsPerSecond are wanted of a machine that leaves the broker the processors for them.
const loginsPerSecond = 5000

// LoginRow has the rate and the CPU of logins with users in PostgreSQL on the same machine.
type LoginRow struct {
	Name      string
	PerSecond float64
	// Database is PostgreSQL's without Hashing, which is that of the password.
	Database, Hashing time.Duration
	// User is the broker's for finding the user and the rights, Connect for the rest of a
	// connection, with its registration in the metadata.
	User, Connect time.Duration
	// Load is that of the clients, which run on the same machine.
	Load time.Duration
}

// cores returns how many processors loginsPerSecond take in the database, with its hashing, and in
// the broker.
func (r LoginRow) cores() (database, broker float64) {
	return loginsPerSecond * (r.Database + r.Hashing).Seconds(), loginsPerSecond * (r.User + r.Connect).Seconds()
}

// verdict names the bottleneck of logins on a machine with these processors, which must not be the
// broker.
func (r LoginRow) verdict(processors int) string {
	database, broker := r.cores()
	text := fmt.Sprintf("%d logins/s take %.1f processors of PostgreSQL and %.1f of the broker; here are %d: ", loginsPerSecond, database, broker, processors)
	switch have := float64(processors); {
	case database >= have:
		return text + "PostgreSQL bounds them"
	case database+broker <= have:
		return text + "reached"
	}
	return text + "MISSED"
}

// Logins measures first logins, for which the database hashes the password, and repeated ones, in
// turns with clients of a broker without a database.
func Logins(ctx context.Context, l *Launcher, rounds int, t Times, out io.Writer) ([]LoginRow, error) {
	dir, err := os.MkdirTemp("", "mqadmin-logins")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	postgres, err := databasetest.StartPostgres(dir)
	if databasetest.IsMissing(err) {
		fmt.Fprintf(out, "%s are not measured: %v\n", LoginsName, err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer postgres.Stop() //nolint:errcheck // its data are deleted
	if err := fillUsers(ctx, postgres.Settings); err != nil {
		return nil, err
	}
	plain, err := l.Start(ctx, Ours)
	if err != nil {
		return nil, err
	}
	defer plain.Stop()
	with := *l
	with.Dir = l.Dir + "/logins"
	with.Settings = append([]string{
		"allow_anonymous = off", "plugins.vmq_acl = off", "plugins.vmq_passwd = off", "plugins.vmq_diversity = on",
		"vmq_diversity.auth_postgres.enabled = on", "vmq_diversity.postgres.user = postgres", "vmq_diversity.postgres.database = postgres",
		"vmq_diversity.postgres.host = " + postgres.Settings.Host, fmt.Sprintf("vmq_diversity.postgres.port = %d", postgres.Settings.Port),
	}, l.Settings...)
	server, err := with.Start(ctx, Ours)
	if err != nil {
		return nil, err
	}
	defer server.Stop()
	rows, err := measureLogins(ctx, loginMeter{address: plain.Address, broker: plain.PID(), database: postgres},
		loginMeter{address: server.Address, broker: server.PID(), database: postgres}, rounds, t.Measure)
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		fmt.Fprintf(out, "%-44s %6.0f logins/s; CPU for each: PostgreSQL %s, hash %s, broker %s for the user and %s for the connection, clients %s\n",
			r.Name, r.PerSecond, r.Database, r.Hashing, r.User, r.Connect, r.Load)
		fmt.Fprintf(out, "%-44s %s\n", "", r.verdict(runtime.NumCPU()))
	}
	return rows, nil
}

// measureLogins has users log in once, and then again and again. plain asks no database.
func measureLogins(ctx context.Context, plain, m loginMeter, rounds int, span time.Duration) ([]LoginRow, error) {
	for _, m := range []*loginMeter{&plain, &m} { // connects the pool
		if _, err := m.run(ctx, parallelUsers, 0); err != nil {
			return nil, err
		}
	}
	if _, err := plain.run(ctx, loginUsers, 0); err != nil {
		return nil, err
	}
	first, err := m.run(ctx, loginUsers, 0)
	if err != nil {
		return nil, err
	}
	var all [6][]float64
	for range rounds {
		connect, err := plain.run(ctx, loginUsers, span)
		if err != nil {
			return nil, err
		}
		again, err := m.run(ctx, loginUsers, span)
		if err != nil {
			return nil, err
		}
		for i, v := range []float64{again.perSecond, again.database, again.broker - connect.broker, connect.broker, again.load, first.database - again.database} {
			all[i] = append(all[i], v)
		}
	}
	duration := func(seconds float64) time.Duration {
		return time.Duration(max(0, seconds) * float64(time.Second)).Round(time.Microsecond)
	}
	var middle [len(all)]float64
	for i := range all {
		middle[i], _ = middleOf(all[i])
	}
	again := LoginRow{
		Name: "later logins", PerSecond: middle[0], Database: duration(middle[1]), User: duration(middle[2]), Connect: duration(middle[3]), Load: duration(middle[4]),
	}
	once := again // its connections come one by one, so that each is registered by itself
	once.Name, once.PerSecond, once.Hashing = "first login, crypt() with bf and 2^6 rounds", first.perSecond, duration(middle[5])
	once.Connect, once.Load = duration(first.broker-middle[2]), duration(first.load)
	return []LoginRow{once, again}, nil
}

// parallelUsers log in before anything is measured.
const parallelUsers = 5

func fillUsers(ctx context.Context, s dbpool.Settings) error {
	db, err := dbpool.OpenPostgres(s)
	if err != nil {
		return err
	}
	defer db.Close()
	for _, query := range []string{
		"CREATE EXTENSION pgcrypto",
		"CREATE TABLE vmq_auth_acl (mountpoint varchar(10), client_id varchar(128), username varchar(128), password varchar(128), " +
			"publish_acl json, subscribe_acl json, PRIMARY KEY (mountpoint, client_id, username))",
		fmt.Sprintf("INSERT INTO vmq_auth_acl SELECT '', '*', 'user' || n, crypt('pw', gen_salt('bf', 6)), "+
			`'[{"pattern":"m/%%c/#"}]', '[{"pattern":"cmd/%%c"}]' FROM generate_series(0, %d) n`, loginUsers+parallelUsers),
		"ANALYZE vmq_auth_acl",
	} {
		if _, err := db.Execute(ctx, query); err != nil {
			return err
		}
	}
	return nil
}

// loginMeter measures logins, each on a connection of its own.
type loginMeter struct {
	address  string
	broker   int
	database *databasetest.Server
	offset   int // of users that have not logged in
}

// loginCost is how fast clients have logged in, and the seconds of CPU that each took.
type loginCost struct{ perSecond, broker, database, load float64 }

// run has users log in once, and then again until the time is over.
func (m *loginMeter) run(ctx context.Context, users int, span time.Duration) (loginCost, error) {
	before, err := m.cpu()
	if err != nil {
		return loginCost{}, err
	}
	offset := m.offset
	if span > 0 {
		offset -= users // they have logged in before
	}
	began := time.Now()
	var next atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	for range min(loginParallel, users) {
		group.Go(func() error {
			for {
				n := int(next.Add(1)) - 1
				if n >= users && time.Since(began) >= span {
					next.Add(-1)
					return nil
				}
				user := fmt.Sprint("user", offset+n%users)
				c, err := dial(ctx, login{Address: m.address, Version: packet.V5, ID: user, User: user, Password: "pw"})
				if err != nil {
					return err
				}
				c.Abort()
			}
		})
	}
	if err := group.Wait(); err != nil {
		return loginCost{}, err
	}
	took, n := time.Since(began).Seconds(), float64(next.Load())
	if span == 0 {
		m.offset += users
	}
	after, err := m.cpu()
	return loginCost{n / took, (after.broker - before.broker) / n, (after.database - before.database) / n, (after.load - before.load) / n}, err
}

// cpu returns the seconds that the broker, the database and this process have used.
func (m *loginMeter) cpu() (c loginCost, err error) {
	if c.broker, err = cpuSeconds(m.broker); err != nil {
		return c, err
	}
	if c.load, err = cpuSeconds(os.Getpid()); err != nil {
		return c, err
	}
	for _, pid := range m.database.Processes() {
		if s, err := cpuSeconds(pid); err == nil { // else it has ended meanwhile
			c.database += s
		}
	}
	return c, nil
}

// MarkdownLogins writes the table for docs/guides/sizing.md#performance.
func MarkdownLogins(b *strings.Builder, rows []LoginRow) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("\n| users in PostgreSQL on the same machine | logins/s | CPU of PostgreSQL for each " +
		"| for the hash | of the broker for the user | for the connection |\n|---|---|---|---|---|---|\n")
	for _, r := range rows {
		fmt.Fprintf(b, "| %s | %.0f | %s | %s | %s | %s |\n", r.Name, r.PerSecond, r.Database, r.Hashing, r.User, r.Connect)
	}
	for _, r := range rows {
		fmt.Fprintf(b, "\n%s: %s.\n", r.Name, r.verdict(runtime.NumCPU()))
	}
}
