package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// This file measures how fast a pair of nodes stores a backlog in PostgreSQL, and compares that with a plain program that has
// the same rows in memory. The server does not sync its disk, which favors the plain program.

const (
	sinkBatch = 500
	// sinkTime bounds one run.
	sinkTime = 20 * time.Minute
)

// sinkResult describes the delivery of one backlog.
type sinkResult struct {
	perSecond float64
	cpuMicros float64 // of both nodes, for one job
	peakBytes int64   // of both nodes, while the backlog grew and shrank
}

// sinkBacklog describes the messages that wait for a sink. The devices take turns, and are numbered from 1.
type sinkBacklog struct{ rows, devices, payloadSize int }

func (b sinkBacklog) chooseTopic(row int) string { return fmt.Sprint("plant/", row%b.devices+1) }

// newPayload returns random bytes, so that compression favors no target.
func (b sinkBacklog) newPayload() []byte {
	payload := make([]byte, b.payloadSize)
	_, _ = rand.Read(payload) // it never fails
	return payload
}

func (c *Cluster) measureSink(ctx context.Context) error { return c.usePostgres(ctx, c.compareSink) }

// usePostgres runs a measurement with a new server, unless sinks are left out or PostgreSQL is not installed.
func (c *Cluster) usePostgres(ctx context.Context, measure func(context.Context, *pgx.Conn) error) error {
	if c.Sizes.Rows == 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "mqadmin-sink")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	postgres, err := databasetest.StartPostgres(dir)
	if databasetest.IsMissing(err) {
		fmt.Fprintf(c.Log, "sinks are not measured: %v\n", err)
		return nil
	}
	if err != nil {
		return err
	}
	defer postgres.Stop() //nolint:errcheck // its data are deleted
	db, err := pgx.Connect(ctx, postgres.URL())
	if err != nil {
		return err
	}
	defer db.Close(ctx) //nolint:errcheck // as above
	return measure(ctx, db)
}

func (c *Cluster) compareSink(ctx context.Context, db *pgx.Conn) error {
	var rates, ratios, peaks []float64
	for range c.Sizes.Rounds {
		got, err := c.runSink(ctx, db, sinkBacklog{c.Sizes.Rows / 10, 1, Payload})
		if err != nil {
			return err
		}
		plain, err := insertPlainly(ctx, db)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.Log, "  plain pgx: %.0f rows/s\n", plain)
		rates, ratios, peaks = append(rates, got.perSecond), append(ratios, got.perSecond/plain), append(peaks, float64(got.peakBytes))
	}
	rate, _ := middleOf(rates)
	ratio, _ := middleOf(ratios)
	peak, _ := middleOf(peaks)
	c.note("PostgreSQL sink, rows per second", fmt.Sprintf("%.0f", rate))
	c.atLeast("PostgreSQL sink, rows per second, of a plain pgx program's", ratio, 0.5, "%.2f ×")
	large, err := c.runSink(ctx, db, sinkBacklog{c.Sizes.Rows, 1, Payload})
	if err == nil {
		c.atMost(fmt.Sprintf("sink's backlog of %d, against a tenth of it: peak memory", c.Sizes.Rows), float64(large.peakBytes)/peak, 1.3, "%.2f ×")
	}
	return err
}

// runSink fills a paused sink on new nodes, and measures the time from its resumption until its group is empty.
func (c *Cluster) runSink(ctx context.Context, db *pgx.Conn, b sinkBacklog) (r sinkResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, sinkTime)
	defer cancel()
	if _, err := db.Exec(ctx, "DROP TABLE IF EXISTS readings, plain; CHECKPOINT"); err != nil {
		return r, err
	}
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return r, err
	}
	defer stop()
	if err := fillSink(ctx, nodes, b, "type=postgres", "url="+db.Config().ConnString(), fmt.Sprint("batch=", sinkBatch)); err != nil {
		return r, err
	}
	if r, err = measureDelivery(ctx, nodes, b.rows); err != nil {
		return r, err
	}
	var stored int
	if err := db.QueryRow(ctx, "SELECT count(*) FROM readings").Scan(&stored); err != nil {
		return r, err
	}
	if stored != b.rows {
		return r, fmt.Errorf("%w: the sink has stored %d of %d rows", loadgen.ErrMisbehaved, stored, b.rows)
	}
	for _, n := range nodes {
		peak, err := highWaterBytes(n.PID())
		if err != nil {
			return r, err
		}
		r.peakBytes += peak
	}
	fmt.Fprintf(c.Log, "  sink with %d rows: %.0f rows/s, %d MB at most\n", b.rows, r.perSecond, r.peakBytes>>20)
	return r, nil
}

func runCommand(ctx context.Context, n *clustertest.Node, args ...string) error {
	if r := n.Admin(ctx, args...); r.Code != 0 {
		return fmt.Errorf("mqadmin %s %s: exit code %d: %s", args[0], args[1], r.Code, r.Stderr)
	}
	return nil
}

// fillSink defines a paused sink, and publishes its backlog on the first node.
func fillSink(ctx context.Context, nodes []*clustertest.Node, b sinkBacklog, settings ...string) error {
	if err := awaitCopies(ctx, nodes, clustertest.CopyCurrent); err != nil {
		return err
	}
	for _, args := range [][]string{
		append([]string{"sink", "add", "name=readings", "topic=plant/#", fmt.Sprint("max-messages=", b.rows+1)}, settings...),
		{"sink", "pause", "name=readings"},
	} {
		if err := runCommand(ctx, nodes[0], args...); err != nil {
			return err
		}
	}
	conn, err := dial(ctx, login{Address: nodes[0].MQTT, Version: packet.V311, ID: "sensor"})
	if err != nil {
		return err
	}
	defer conn.Abort()
	const underWay = 1000
	for sent := 0; sent < b.rows; sent += underWay {
		count := min(underWay, b.rows-sent)
		var packets []byte
		for i := range count {
			packets = packet.Append(packets, conn.Version, &packet.Publish{Topic: b.chooseTopic(sent + i), Payload: b.newPayload(), QoS: 1, PacketID: uint16(i + 1)})
		}
		if err := conn.publishBatch(packets, count); err != nil {
			return err
		}
	}
	return nil
}

// measureDelivery resumes the sink, and measures until it has completed all jobs. It polls the API, because starting mqadmin would
// take processor time from the nodes.
func measureDelivery(ctx context.Context, nodes []*clustertest.Node, rows int) (r sinkResult, err error) {
	conn, err := nodes[0].DialAdmin()
	if err != nil {
		return r, err
	}
	defer conn.Close()
	cpuBefore, err := cpuOfAll(nodes)
	if err != nil {
		return r, err
	}
	began := time.Now()
	if err := runCommand(ctx, nodes[0], "sink", "resume", "name=readings"); err != nil {
		return r, err
	}
	err = clustertest.Await(ctx, func() error {
		shown, err := pb.NewSinkServiceClient(conn).ShowSinks(ctx, &pb.ShowSinksRequest{})
		if err == nil && shown.GetSinks()[0].GetGroup().GetCompleted() < uint64(rows) {
			err = fmt.Errorf("the sink has not stored all rows: %v", shown)
		}
		return err
	})
	if err != nil {
		return r, err
	}
	r.perSecond = float64(rows) / time.Since(began).Seconds()
	cpuAfter, err := cpuOfAll(nodes)
	r.cpuMicros = 1e6 * (cpuAfter - cpuBefore) / float64(rows)
	return r, err
}

// insertPlainly stores the sink's rows in another table with pgx's defaults, and returns the rows per second.
func insertPlainly(ctx context.Context, db *pgx.Conn) (float64, error) {
	stored, _ := db.Query(ctx, "SELECT * FROM readings") // CollectRows returns the error
	rows, err := pgx.CollectRows(stored, pgx.CollectableRow.Values)
	if err != nil {
		return 0, err
	}
	if _, err := db.Exec(ctx, "CREATE TABLE plain (LIKE readings INCLUDING ALL); CHECKPOINT"); err != nil {
		return 0, err
	}
	began := time.Now()
	for chunk := range slices.Chunk(rows, sinkBatch) {
		batch := &pgx.Batch{}
		for _, values := range chunk {
			batch.Queue("INSERT INTO plain VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT DO NOTHING", values...)
		}
		if err := db.SendBatch(ctx, batch).Close(); err != nil {
			return 0, err
		}
	}
	return float64(len(rows)) / time.Since(began).Seconds(), nil
}
