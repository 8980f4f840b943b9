package jwt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/clienttls"
	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// maxPublished is the largest set of published keys that is read, in bytes.
const maxPublished = 1 << 20

// maxReportedKeys limits the unusable keys that one line of the log names.
const maxReportedKeys = 5

// Source is where an issuer publishes its keys.
type Source struct {
	URL    string
	CAFile string // authorities of the server's certificate; empty for the system's
	// Refresh is how often the keys are read; Retry is the shortest time between two
	// requests, after a failure and for tokens with an unknown key id.
	Refresh, Retry time.Duration
	Timeout        time.Duration
}

// published keeps the keys of a Source. Those that were read last stay in force while
// the source cannot be read.
type published struct {
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
	log      *slog.Logger
	failures *metrics.Counter
	wake     chan struct{} // asks run for a request, or to look at a new source

	mu      sync.Mutex // guards the fields below
	source  Source
	keys    keyring
	err     error  // why the last request has failed
	warning string // the last one about unusable keys, so that it is logged once
	asked   time.Time
	pending chan struct{} // closed when the request ends that is under way or wanted; nil without one
}

// configure changes the source. Keys of another URL are forgotten.
func (p *published) configure(s Source) {
	p.mu.Lock()
	if s != p.source {
		if s.URL != p.source.URL {
			p.keys, p.err = nil, nil
		}
		p.source, p.asked = s, time.Time{}
	}
	p.mu.Unlock()
	latch.Signal(p.wake)
}

// current returns the last keys, and the present error of their source.
func (p *published) current() (keyring, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keys, p.err
}

// refreshAndWait has the keys read again and returns when that is done, ctx ends, or at once if
// they have just been read: tokens with invented key ids must cost the issuer nothing.
func (p *published) refreshAndWait(ctx context.Context) {
	p.mu.Lock()
	if p.source.URL == "" || p.pending == nil && time.Since(p.asked) < p.source.Retry {
		p.mu.Unlock()
		return
	}
	if p.pending == nil {
		p.pending = make(chan struct{})
	}
	pending, timeout := p.pending, p.source.Timeout
	p.mu.Unlock()
	latch.Signal(p.wake)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	select {
	case <-pending:
	case <-ctx.Done():
	}
}

// run reads the keys at once, at the interval, and when refreshAndWait requests them, until ctx ends.
func (p *published) run(ctx context.Context) {
	for ctx.Err() == nil {
		timer := time.NewTimer(p.nextDelay())
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-timer.C:
			p.read(ctx)
		}
		timer.Stop()
	}
}

// nextDelay returns the time until the next request.
func (p *published) nextDelay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.source.URL == "":
		return never
	case p.pending != nil || p.asked.IsZero():
		return 0
	case p.err != nil:
		return time.Until(p.asked.Add(min(p.source.Retry, p.source.Refresh)))
	}
	return time.Until(p.asked.Add(p.source.Refresh))
}

// never is longer than a broker runs.
const never = 1 << 62

// read makes one request.
func (p *published) read(ctx context.Context) {
	p.mu.Lock()
	source := p.source
	p.asked = time.Now()
	if p.pending == nil {
		p.pending = make(chan struct{})
	}
	p.mu.Unlock()
	set, err := p.fetch(ctx, source)
	p.mu.Lock()
	defer p.mu.Unlock()
	if source != p.source { // another one is wanted meanwhile
		return
	}
	close(p.pending)
	p.pending = nil
	before := p.err
	if p.err = err; err == nil {
		p.replaceKeys(set)
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		p.failures.Inc()
		if before == nil || before.Error() != err.Error() {
			effect := "the previously fetched keys remain in use"
			if p.keys == nil {
				effect = "tokens that need them are refused"
			}
			p.log.Error("cannot fetch the keys from vmq_jwt.jwks_url: "+effect, "plugin", Name, "url", withoutSecrets(source.URL), "error", err)
		}
	case before != nil:
		p.log.Info("fetching the keys from vmq_jwt.jwks_url works again", "plugin", Name, "url", withoutSecrets(source.URL), "keys", len(set.keys))
	}
}

// replaceKeys puts a set into force, also an empty one: the issuer has then revoked its keys. p.mu is held.
func (p *published) replaceKeys(set *keySet) {
	p.keys = set.keys
	warning := ""
	if len(set.keys) == 0 {
		set.unusable = append(set.unusable, errNoKey)
	}
	if err := errors.Join(set.unusable[:min(len(set.unusable), maxReportedKeys)]...); err != nil {
		warning = err.Error()
	}
	if warning != "" && warning != p.warning {
		p.log.Warn("some keys from vmq_jwt.jwks_url cannot be used, so tokens signed with them are refused", "plugin", Name, "error", warning)
	}
	p.warning = warning
}

func (p *published) fetch(ctx context.Context, s Source) (*keySet, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	client, err := p.newClient(s)
	if err != nil {
		return nil, err
	}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL, http.NoBody)
	if err != nil {
		return nil, errors.New("vmq_jwt.jwks_url is not a valid URL")
	}
	req.Header.Set("Accept", "application/jwk-set+json, application/json")
	resp, err := client.Do(req)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok { // it repeats the URL, perhaps with a password
			err = e.Err
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no response within vmq_jwt.jwks_timeout (%v)", s.Timeout)
		}
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server responded with %s", resp.Status)
	}
	data, err := io.ReadAll(io.LimitReader(resp.Body, maxPublished+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading the response: %w", err)
	case len(data) > maxPublished:
		return nil, fmt.Errorf("the response exceeds the limit of %d bytes", maxPublished)
	}
	return parseJWKs(bytes.TrimSpace(textfile.Decode(data)), false)
}

// newClient returns a new HTTP client for each request, because requests are minutes apart and the CA file may have
// changed.
func (p *published) newClient(s Source) (*http.Client, error) {
	secured, err := clienttls.Options{CAFile: s.CAFile}.Config()
	if err != nil {
		return nil, fmt.Errorf("vmq_jwt.jwks_cafile: %w", err)
	}
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: p.dial, ForceAttemptHTTP2: true, TLSClientConfig: secured}
	return &http.Client{Transport: t, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if len(via) >= 5 || via[0].URL.Scheme == "https" && next.URL.Scheme != "https" {
			return errors.New("the server sent too many redirects, or redirected to a URL without TLS")
		}
		return nil
	}}, nil
}

// withoutSecrets returns a URL as it may stand in a log.
func withoutSecrets(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	u.RawQuery = ""
	return u.Redacted()
}
