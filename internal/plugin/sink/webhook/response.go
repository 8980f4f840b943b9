package webhook

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

const (
	// maxWait limits Retry-After, so that one mistaken answer does not stop a sink for days.
	maxWait = time.Hour
	// maxExcerpt is the number of characters of a response that an error quotes.
	maxExcerpt = 200
)

type response struct {
	status int
	header http.Header
	body   []byte // at most maxResponseSize bytes
}

func (r *response) describeStatus() string {
	return strings.TrimSpace(strconv.Itoa(r.status) + " " + http.StatusText(r.status))
}

func (t *target) judgeResponse(r *response) sink.Outcome {
	if r.status/100 == 2 {
		return sink.Outcome{Verdict: sink.Stored}
	}
	route := outbound.FindResponseRoute(t.transport, t.url)
	outcome := judgeFailure(r, route.NameResponder("the service")+" answered "+r.describeStatus()+t.quoteBody(r))
	outcome.Err = route.Annotate(outcome.Err)
	return outcome
}

// judgeFailure treats 400 as a failed attempt, not as a bad message, because many services answer a wrong signature with it.
// text describes the response.
func judgeFailure(r *response, text string) sink.Outcome {
	wait, asksToWait := parseRetryAfter(r.header)
	if advice := adviseOnOutage(r.status); advice != "" {
		return sink.Outcome{Verdict: sink.Unavailable, Err: errors.New(text + "; " + advice), Wait: wait}
	}
	if asksToWait {
		return sink.Outcome{Verdict: sink.Unavailable, Err: errors.New(text + ", and asked for a pause"), Wait: wait}
	}
	switch r.status {
	case http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusRequestHeaderFieldsTooLarge:
		return sink.Outcome{Verdict: sink.Rejected, Err: errors.New(text)}
	}
	return sink.Outcome{Verdict: sink.Failed, Err: errors.New(text)}
}

// adviseOnOutage returns the remedy for a status that usually concerns every message, and "" for other statuses.
func adviseOnOutage(status int) string {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return "check the sink's secret, headers and password"
	case http.StatusProxyAuthRequired:
		return "a proxy requires a valid user and password"
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone, http.StatusRequestURITooLong, http.StatusMisdirectedRequest:
		return "if all messages get this answer, check the sink's URL"
	case http.StatusTooManyRequests, http.StatusPaymentRequired:
		return "raise the service's limit, or lower the sink's parallel"
	case http.StatusRequestTimeout, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusInsufficientStorage:
		return "check that the service is running"
	}
	switch {
	case status/100 == 3:
		return "redirects are not followed, so give the sink the final URL"
	case status >= 520: // proxies such as Cloudflare's cannot reach the service
		return "check that the service is running"
	}
	return ""
}

// parseRetryAfter compares a date with the service's own clock, if the response tells it.
func parseRetryAfter(header http.Header) (wait time.Duration, ok bool) {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxWait/time.Second))) * time.Second, true
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0, false
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(until.Sub(now), 0), maxWait), true
}

// quoteBody returns the beginning of the body as one printable line without credentials. A web page is left out.
func (e *endpoint) quoteBody(r *response) string {
	if strings.HasPrefix(r.header.Get("Content-Type"), "text/html") {
		return ""
	}
	isSeparator := func(c rune) bool { return c == ' ' || !unicode.IsPrint(c) }
	words := strings.FieldsFunc(e.secrets.Replace(strings.ToValidUTF8(string(r.body), "")), isSeparator)
	if len(words) == 0 {
		return ""
	}
	return fmt.Sprintf(" (%.*s)", maxExcerpt, strings.Join(words, " "))
}

// explainTransportError adds the remedy. The errors of the transport name the host, but not the URL.
func explainTransportError(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return errors.New("the service did not answer in time: make it faster, or raise the sink's timeout")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; check the host in the URL, and give the sink a ca-file if the CA is private", err)
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return errors.New("the service does not use TLS: use http:// in the URL, or another port")
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Source != nil { // the local port would differ in each error
		err = fmt.Errorf("%s: %w", op.Op, op.Err)
	}
	return fmt.Errorf("the service cannot be reached: %w; check that it is running, and that the URL is correct", err)
}
