// Package webhook is the target of sinks that post each message to a web service, signed as in Standard Webhooks.
package webhook

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/sink/line"
)

const (
	// connectTimeout also ends the attempts to connect that the transport continues after their requests have ended.
	connectTimeout = 10 * time.Second
	idleTimeout    = 90 * time.Second
	// The status decides the outcome. The body is read only for an error message, and so that the connection can be used again.
	maxResponseSize   = 64 << 10
	responseBodyDelay = time.Second
)

type target struct {
	*endpoint
	transport *http.Transport
}

// New implements sink.Opener.
func New(_ string, d groupinfo.Sink) (sink.Target, error) {
	e, err := parseEndpoint(d)
	if err != nil {
		return nil, err
	}
	secure, err := outbound.TLS{CAFile: d.CAFile}.Config()
	if err != nil {
		return nil, sink.ExplainCAFile(err)
	}
	return &target{endpoint: e, transport: &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         line.WrapDial((&net.Dialer{Timeout: connectTimeout}).DialContext),
		TLSClientConfig:     secure,
		TLSHandshakeTimeout: connectTimeout,
		MaxIdleConnsPerHost: d.Parallel,
		IdleConnTimeout:     idleTimeout,
		DisableCompression:  true,
	}}, nil
}

// Write implements sink.Target.
func (t *target) Write(ctx context.Context, jobs []sink.Job) []sink.Outcome {
	outcomes := make([]sink.Outcome, len(jobs))
	for i := range jobs {
		if i > 0 && outcomes[i-1].Verdict == sink.Unavailable {
			outcomes[i] = outcomes[i-1]
			continue
		}
		outcomes[i] = t.postJob(ctx, &jobs[i])
	}
	return outcomes
}

func (t *target) postJob(ctx context.Context, job *sink.Job) sink.Outcome {
	header, body, err := t.encodeJob(job, time.Now())
	if err != nil {
		return sink.Outcome{Verdict: sink.Rejected, Err: err, IsUnsent: true}
	}
	var hasConnected atomic.Bool
	control := sink.FindControl(ctx)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		hasConnected.Store(true)
		control.Watch(line.FindMeasure(info.Conn))
	}})
	r, err := t.sendRequest(ctx, http.MethodPost, header, body)
	if err != nil {
		return sink.Outcome{Verdict: sink.Unavailable, Err: t.explainFailure(ctx, err), IsUnsent: !hasConnected.Load()}
	}
	return t.judgeResponse(r)
}

// sendRequest uses the transport without a client, and so follows no redirect.
func (t *target) sendRequest(ctx context.Context, method string, header http.Header, body []byte) (*response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.URL, request.Host, request.Header = t.url, t.url.Host, header
	// An empty entry is not sent. It lets the transport repeat a request if the service has just closed the idle connection.
	if _, isSet := header["Idempotency-Key"]; !isSet {
		header["Idempotency-Key"] = nil
	}
	answer, err := t.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	defer time.AfterFunc(responseBodyDelay, cancel).Stop()
	text, _ := io.ReadAll(io.LimitReader(answer.Body, maxResponseSize)) // a part of it is enough
	return &response{status: answer.StatusCode, header: answer.Header, body: text}, nil
}

// explainFailure describes a request that got no response.
func (t *target) explainFailure(ctx context.Context, err error) error {
	return outbound.FindRoute(t.transport, t.url).Annotate(explainTransportError(ctx, err))
}

// Test implements sink.Target. It sends HEAD without a signature, which no service takes for a message. Many services answer
// that with 403, 404 or 405 although they accept messages, so only some statuses are errors.
func (t *target) Test(ctx context.Context) (string, error) {
	r, err := t.sendRequest(ctx, http.MethodHead, t.header.Clone(), nil)
	if err != nil {
		return "", t.explainFailure(ctx, err)
	}
	switch r.status {
	case http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed:
	case http.StatusInternalServerError:
		return "", t.judgeResponse(r).Err
	case http.StatusUnauthorized:
		mayWantSignature := len(t.keys) > 0 && r.header.Get("WWW-Authenticate") == ""
		if !mayWantSignature {
			return "", t.judgeResponse(r).Err
		}
	default:
		if adviseOnOutage(r.status) != "" {
			return "", t.judgeResponse(r).Err
		}
	}
	route := outbound.FindResponseRoute(t.transport, t.url)
	return fmt.Sprintf("%s answered a HEAD request with %s. Only a message can show whether it accepts messages%s.",
		route.NameResponder("The service"), r.describeStatus(), route.Advice()), nil
}

// Close implements sink.Target.
func (t *target) Close() { t.transport.CloseIdleConnections() }
