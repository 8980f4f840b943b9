package exporter

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// GraphiteSettings are the graphite_ settings.
type GraphiteSettings struct {
	Enabled bool
	Host    string
	Port    int
	// Interval lies between two pushes.
	Interval time.Duration
	// ConnectTimeout bounds connecting, and writing one push.
	ConnectTimeout time.Duration
	// ReconnectTimeout is how long to wait before connecting again; it doubles
	// with each attempt that fails, up to maxDoublings.
	ReconnectTimeout time.Duration
	// APIKey and Prefix go before every path, in that order.
	APIKey redact.Secret
	Prefix string
	// IncludeLabels adds a line for each value of a label.
	IncludeLabels bool
}

// The pause between attempts.
const (
	maxDoublings = 3
	maxPause     = 24 * time.Hour // before it is doubled
)

// graphiteTick is how often settings are read, at least.
const graphiteTick = time.Second

// GraphiteConfig has the settings and collaborators of a Graphite.
type GraphiteConfig struct {
	// Settings are asked for every second at least, so that changes take effect.
	Settings func() GraphiteSettings
	Samples  func() []metrics.Sample
	// Dial connects: net.Dialer.DialContext in the broker.
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Metrics *metrics.Registry
	Logger  *slog.Logger
}

// Graphite pushes metrics to a Graphite server with the plaintext protocol. It uses one TCP connection, and reconnects when
// that fails. A failed push is not repeated: the next one has newer values.
type Graphite struct {
	cfg            GraphiteConfig
	pushes, failed *metrics.Counter

	// Of Run only.
	conn    net.Conn
	address string    // that conn leads to, or the last attempt went to
	next    time.Time // of the next push or attempt
	tries   int       // that have failed in a row
	said    string    // the last error logged
}

// NewGraphite returns a Graphite that does nothing yet.
func NewGraphite(cfg GraphiteConfig) *Graphite {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Graphite{
		cfg:    cfg,
		pushes: cfg.Metrics.Counter("graphite_pushes", "Successful pushes of metrics to Graphite."),
		failed: cfg.Metrics.Counter("graphite_push_errors", "Failed attempts to connect to Graphite or to push metrics to it."),
	}
}

// Run pushes until ctx ends.
func (p *Graphite) Run(ctx context.Context) {
	defer p.close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			if ctx.Err() != nil {
				return
			}
		}
		p.step(ctx, p.cfg.Settings())
		timer.Reset(max(0, min(time.Until(p.next), graphiteTick)))
	}
}

// step pushes if it is time to.
func (p *Graphite) step(ctx context.Context, s GraphiteSettings) {
	address := net.JoinHostPort(s.Host, strconv.Itoa(s.Port))
	switch {
	case !s.Enabled:
		p.close()
		p.next, p.tries = time.Now().Add(graphiteTick), 0
		return
	case address != p.address: // at once, without the remaining pause
		p.close()
		p.address, p.next, p.tries = address, time.Time{}, 0
	case p.conn != nil && time.Until(p.next) > s.Interval: // which has become shorter
		p.next = time.Now().Add(s.Interval)
	}
	if time.Now().Before(p.next) {
		return
	}
	began := time.Now()
	if err := p.push(ctx, s); err != nil {
		if ctx.Err() != nil {
			return
		}
		p.failed.Inc()
		p.close()
		first := min(s.ReconnectTimeout, maxPause)
		p.tries++
		p.next = time.Now().Add(backoff.Jitter(backoff.After(p.tries, first, first<<maxDoublings)))
		if text := err.Error(); text != p.said {
			p.said = text // once for as long as the reason is the same
			p.cfg.Logger.Warn("metrics cannot be pushed to Graphite", "address", p.address, "error", text)
		}
		return
	}
	p.pushes.Inc()
	p.tries, p.said = 0, ""
	p.next = began.Add(s.Interval)
}

// push writes all values once, over a connection that is made if there is none.
func (p *Graphite) push(ctx context.Context, s GraphiteSettings) error {
	if p.conn != nil && !alive(p.conn) {
		p.close() // the server has closed it: reconnect without counting a failure
	}
	if p.conn == nil {
		dialing, cancel := context.WithTimeout(ctx, s.ConnectTimeout)
		defer cancel()
		conn, err := p.cfg.Dial(dialing, "tcp", p.address)
		if err != nil {
			return err
		}
		p.conn = conn
	}
	conn := p.conn // the function can still run after close has cleared the field
	stop := context.AfterFunc(ctx, func() { _ = conn.SetWriteDeadline(time.Now()) })
	defer stop()
	if err := p.conn.SetWriteDeadline(time.Now().Add(s.ConnectTimeout)); err != nil {
		return err
	}
	_, err := p.conn.Write(lines(p.cfg.Samples(), s, time.Now()))
	return err
}

func (p *Graphite) close() {
	if p.conn != nil {
		_ = p.conn.Close() // nothing is to be said to it any more
		p.conn = nil
	}
}

// alive reports whether the server has not closed the connection. A write on a closed one may
// succeed, and its data is lost. Graphite sends nothing, so received data is ignored.
func alive(c net.Conn) bool {
	const moment = time.Millisecond
	if c.SetReadDeadline(time.Now().Add(moment)) != nil {
		return false
	}
	_, err := c.Read(make([]byte, 512))
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// lines returns all samples. They are summed by name, as the paths have no labels; with
// IncludeLabels each sample follows with its labels in the path.
func lines(samples []metrics.Sample, s GraphiteSettings, now time.Time) []byte {
	var prefix strings.Builder
	for _, part := range []string{s.APIKey.Reveal(), s.Prefix} {
		if part != "" {
			prefix.WriteString(part + ".")
		}
	}
	at := strconv.FormatInt(now.Unix(), 10)
	var out []byte
	add := func(sample metrics.Sample, labels string) {
		for _, v := range sample.Flat() {
			suffix := strings.TrimPrefix(v.Name, sample.Name) // of a histogram
			out = append(out, prefix.String()+dotted(sample.Name)+labels+dotted(suffix)+" "...)
			out = append(strconv.AppendInt(out, v.Value, 10), " "+at+"\n"...)
		}
	}
	for _, sample := range metrics.Aggregate(samples) {
		add(sample, "")
	}
	if !s.IncludeLabels {
		return out
	}
	for _, sample := range samples {
		var labels strings.Builder
		for _, l := range sample.Labels {
			labels.WriteString("." + l.Name + "_" + plain(l.Value))
		}
		if labels.Len() > 0 {
			add(sample, labels.String())
		}
	}
	return out
}

func dotted(name string) string { return strings.ReplaceAll(name, "_", ".") }

// plain makes one part of a path out of a label's value.
func plain(value string) string {
	return strings.Map(func(r rune) rune {
		if r == '-' || r == '_' || '0' <= r && r <= '9' || 'A' <= r && r <= 'Z' || 'a' <= r && r <= 'z' {
			return r
		}
		return '_'
	}, value)
}
