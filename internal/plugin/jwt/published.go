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

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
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
	// requests, after a failure and for tokens that no known key has signed.
	Refresh, Retry time.Duration
	Timeout        time.Duration
}

// published keeps the keys of a Source. Those that were read last stay in force while
// the source cannot be read.
type published struct {
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
	proxy    func(*http.Request) (*url.URL, error)
	log      *slog.Logger
	failures *metrics.Counter
	wake     chan struct{} // asks run for a request, or to look at a new source

	mu sync.Mutex // guards the fields below
	keyState
	source   Source
	warning  string // the last one about unusable keys, so that it is logged once
	asked    time.Time
	isWanted bool          // a token needs another request
	changed  chan struct{} // closed and replaced when a request has finished
}

// keyState is the knowledge about the published keys at one moment. Requests are numbered from 1, and only one runs at a time.
type keyState struct {
	keys     keyring
	err      error  // why the last request has failed
	begun    uint64 // the number of the last request that has begun
	finished uint64 // the number of the last request that has finished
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

func (p *published) current() keyState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keyState
}

// awaitNewer reports whether a request has finished since seen, and asks for one if necessary. All waiting tokens share that request,
// and it begins no sooner than Source.Retry allows, so invalid tokens cannot flood the issuer. If that is after the deadline of ctx,
// awaitNewer returns at once, and the request serves the client's next attempt.
func (p *published) awaitNewer(ctx context.Context, seen keyState) bool {
	p.mu.Lock()
	hasNewer, isRunning := p.finished > seen.finished, p.begun > p.finished
	if !hasNewer && !isRunning {
		p.isWanted = true
	}
	changed, due := p.changed, p.findDue()
	p.mu.Unlock()
	if hasNewer {
		return true
	}
	latch.Signal(p.wake)
	if deadline, ok := ctx.Deadline(); ok && !isRunning && due.After(deadline) {
		return false
	}
	select {
	case <-changed:
		return true
	case <-ctx.Done():
		return false
	}
}

// run reads the keys at once, at the interval, and when awaitNewer requests them, until ctx ends.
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
	return time.Until(p.findDue())
}

// findDue returns the time of the next request. The caller has locked p.mu.
func (p *published) findDue() time.Time {
	switch {
	case p.source.URL == "":
		return time.Now().Add(never)
	case p.asked.IsZero():
		return time.Now()
	case p.isWanted || p.err != nil:
		return p.asked.Add(min(p.source.Retry, p.source.Refresh))
	}
	return p.asked.Add(p.source.Refresh)
}

// never is longer than a broker runs.
const never = 1 << 62

// read makes one request.
func (p *published) read(ctx context.Context) {
	p.mu.Lock()
	source := p.source
	p.asked, p.isWanted = time.Now(), false
	p.begun++
	p.mu.Unlock()
	set, err := p.fetch(ctx, source)
	p.mu.Lock()
	defer p.mu.Unlock()
	if source != p.source { // another one is wanted meanwhile
		return
	}
	p.finished = p.begun
	close(p.changed)
	p.changed = make(chan struct{})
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

// replaceKeys puts a set into force, also an empty one: the issuer has then revoked its keys. The caller has locked p.mu.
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
		failed := req.URL
		if e, ok := errors.AsType[*url.Error](err); ok { // it repeats the URL, perhaps with a password
			err = e.Err
			if redirected, parseErr := url.Parse(e.URL); parseErr == nil {
				failed = redirected
			}
		}
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no response within vmq_jwt.jwks_timeout (%v)", s.Timeout)
		}
		return nil, outbound.FindRoute(client.Transport, failed).Annotate(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		route := outbound.FindResponseRoute(client.Transport, resp.Request.URL)
		return nil, fmt.Errorf("%s responded with %s%s", route.NameResponder("the server"), resp.Status, route.Advice())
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
	secured, err := outbound.TLS{CAFile: s.CAFile}.Config()
	if err != nil {
		return nil, fmt.Errorf("vmq_jwt.jwks_cafile: %w", err)
	}
	t := &http.Transport{Proxy: p.proxy, DialContext: p.dial, ForceAttemptHTTP2: true, TLSClientConfig: secured}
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
