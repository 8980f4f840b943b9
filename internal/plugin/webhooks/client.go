package webhooks

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
)

// Config are the settings of the plugin, named there as here.
type Config struct {
	// MaxConnections to one host; requests beyond wait for one to be free.
	MaxConnections int
	// IdleTimeout is how long an unused connection is kept.
	IdleTimeout time.Duration
	// TLS is for https endpoints.
	TLS outbound.TLS
	// CheckRevoked refuses certificates that their authority has revoked.
	CheckRevoked bool
	// MaxResponseSize is the largest answer that is read, in bytes.
	MaxResponseSize int64
	// MaxFailures in a row open an endpoint's circuit; 0 never does.
	MaxFailures int
	// RetryInterval is how often an endpoint that is away is tried.
	RetryInterval time.Duration
	// OutageTimeout is how long messages and subscriptions of connected clients wait for an
	// endpoint that is away, counted from its first failure.
	OutageTimeout time.Duration
	// CacheSize is the number of answers that are kept.
	CacheSize int
	// MaxNotifications and MaxNotificationBytes may wait for endpoints.
	MaxNotifications     int
	MaxNotificationBytes int64
}

// connectTimeout is VerneMQ's. It also ends attempts whose callers have given up.
const connectTimeout = 8 * time.Second

// client makes requests with one Config.
type client struct {
	Config
	transport *http.Transport
}

func newClient(c Config) (*client, error) {
	secure, err := c.TLS.Config()
	if err != nil {
		return nil, fmt.Errorf("the TLS settings for webhook endpoints are invalid: %w", err)
	}
	if c.CheckRevoked && !c.TLS.Insecure {
		secure.VerifyConnection = newRevocations().verify(secure.VerifyConnection)
	}
	return &client{Config: c, transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout,
		TLSClientConfig: secure,
		MaxConnsPerHost: c.MaxConnections, MaxIdleConnsPerHost: c.MaxConnections, IdleConnTimeout: c.IdleTimeout,
		DisableCompression: true,
	}}, nil
}

// fault is why an endpoint has given no usable answer, with the remedy.
type fault struct {
	text string
	// isDown means that the endpoint is unreachable or does not respond, which may be temporary.
	isDown bool
	// slow: the endpoint has not answered in time, and may have carried out the request.
	slow bool
	// clientLeft: the client has closed the connection meanwhile.
	clientLeft bool
	// skipped: it was not called.
	skipped bool
	// counted: it is in the hook's errors.
	counted bool
}

func (f *fault) Error() string { return f.text }

// reply is a response with status 200.
type reply struct {
	header http.Header
	body   []byte
}

// post sends one request and reads the answer.
func (c *client) post(ctx context.Context, e *endpoint, body []byte) (*reply, *fault) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "", bytes.NewReader(body))
	if err != nil {
		return nil, &fault{text: err.Error()}
	}
	req.URL, req.Host, req.Header = e.target.url, e.target.url.Host, e.target.header(e.hook)
	resp, err := c.transport.RoundTrip(req) // follows no redirects
	if err != nil {
		return nil, c.explain(ctx, e, err)
	}
	defer resp.Body.Close()
	if f := c.checkStatus(resp, e); f != nil {
		_, _ = io.CopyN(io.Discard, resp.Body, 4096) // a short one is read, so that the connection can be used again
		return nil, f
	}
	if !isAsked(e.hook) {
		_, _ = io.CopyN(io.Discard, resp.Body, 4096) // as above
		return nil, nil
	}
	data, err := io.ReadAll(io.LimitReader(resp.Body, c.MaxResponseSize+1))
	switch {
	case err != nil:
		return nil, c.explain(ctx, e, err)
	case int64(len(data)) > c.MaxResponseSize:
		return nil, &fault{text: fmt.Sprintf("the response exceeds %d bytes: fix the endpoint, or raise %s.max_response_size", c.MaxResponseSize, Name)}
	}
	return &reply{resp.Header, data}, nil
}

// checkStatus accepts 200 and, where the answer does not count, all that begin with 2.
func (c *client) checkStatus(resp *http.Response, e *endpoint) *fault {
	if code := resp.StatusCode; code == http.StatusOK || !isAsked(e.hook) && code/100 == 2 {
		return nil
	}
	route := outbound.FindResponseRoute(c.transport, e.target.url)
	f := explainStatus(resp, route.NameResponder("the endpoint"))
	f.text += route.Advice()
	return f
}

func explainStatus(resp *http.Response, responder string) *fault {
	switch code := resp.StatusCode; {
	case code/100 == 3:
		return &fault{text: responder + " redirects (status " + resp.Status + "), but redirects are not followed: register the final URL"}
	case code == http.StatusUnauthorized, code == http.StatusForbidden:
		return &fault{text: responder + " denied access (status " + resp.Status + "): add user:password@ to its URL, or configure the " +
			"endpoint to accept this broker"}
	case code == http.StatusBadGateway, code == http.StatusServiceUnavailable, code == http.StatusGatewayTimeout:
		return &fault{isDown: true, text: "a proxy in front of the endpoint cannot reach the endpoint (status " + resp.Status +
			"): check that the endpoint is running"}
	default:
		return &fault{text: responder + " responded with status " + resp.Status + " instead of 200: check the endpoint's log"}
	}
}

// explain names the cause of a failed request and the remedy.
func (c *client) explain(ctx context.Context, e *endpoint, err error) *fault {
	f := explainTransportError(ctx, e, err)
	if !f.clientLeft {
		f.text += outbound.FindRoute(c.transport, e.target.url).Advice()
	}
	return f
}

func explainTransportError(ctx context.Context, e *endpoint, err error) *fault {
	var unknown x509.UnknownAuthorityError
	var host x509.HostnameError
	var invalid x509.CertificateInvalidError
	var record tls.RecordHeaderError
	switch {
	case errors.Is(context.Cause(ctx), errGone), errors.Is(ctx.Err(), context.Canceled):
		return &fault{clientLeft: true, text: errGone.Error()}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(ctx.Err(), context.DeadlineExceeded):
		return &fault{isDown: true, slow: true, text: fmt.Sprintf("no response within %s: make the endpoint faster, or raise its response_timeout", e.Timeout)}
	case errors.As(err, &unknown):
		return &fault{isDown: true, text: "the endpoint's certificate is signed by an unknown CA: add the CA certificate to " + Name + ".cafile"}
	case errors.As(err, &host):
		return &fault{isDown: true, text: "the endpoint's certificate is for another host (" + host.Error() + "): use a host name from the certificate in " +
			"the URL, or issue a new certificate"}
	case errors.As(err, &invalid):
		return &fault{isDown: true, text: "the endpoint's certificate is not valid: " + invalid.Error() + "; renew it"}
	case errors.As(err, &record):
		return &fault{isDown: true, text: "the endpoint does not use TLS: use http:// in its URL, or another port"}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok { // without the ports, which differ each time
		err = fmt.Errorf("%s: %w", op.Op, op.Err)
	}
	return &fault{isDown: true, text: "the endpoint cannot be reached: " + err.Error() + "; check that it is running and that its URL is correct"}
}
