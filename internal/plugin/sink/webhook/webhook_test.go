package webhook

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

func newSecret(fill string) string {
	return secretPrefix + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte(fill), 32))
}

func newJob(payload string) sink.Job {
	return sink.Job{
		ID: "00af", ReceivedAt: time.UnixMicro(1_800_000_000_123_456), Attempt: 1, Topic: "orders/new", QoS: 2, ClientID: "shop", Payload: []byte(payload),
	}
}

func openTarget(t *testing.T, d groupinfo.Sink) *target {
	t.Helper()
	opened, err := New("test", d)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(opened.Close)
	return opened.(*target)
}

// serve returns a target whose URL has credentials in every possible place.
func serve(t *testing.T, d groupinfo.Sink, handler http.HandlerFunc) *target {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	d.URL = redact.Secret("http://user:hunter2@" + server.Listener.Addr().String() + "/hook/7hunter2x9Q?key=hunter2a")
	return openTarget(t, d)
}

func post(ctx context.Context, target *target, job sink.Job) sink.Outcome {
	return target.Write(ctx, []sink.Job{job})[0]
}

func checkOutcome(t *testing.T, got sink.Outcome, verdict sink.Verdict, text string) {
	t.Helper()
	if report := fmt.Sprint(got.Err); got.Verdict != verdict || !strings.Contains(report, text) || strings.Contains(report, "hunter2") {
		t.Errorf("got %+v, want the verdict %d and %q without a secret", got, verdict, text)
	}
}

// receive returns the request for a job as the service sees it.
func receive(t *testing.T, d groupinfo.Sink, job sink.Job) (request *http.Request, body []byte) {
	t.Helper()
	requests, bodies := make(chan *http.Request, 1), make(chan []byte, 1)
	target := serve(t, d, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r
		bodies <- body
	})
	if outcome := post(t.Context(), target, job); outcome.Verdict != sink.Stored {
		t.Fatal(outcome.Err)
	}
	return <-requests, <-bodies
}

func TestSignatures(t *testing.T) {
	const payload = "a\x00'\"\xff"
	request, body := receive(t, groupinfo.Sink{Secret: redact.Secret(newSecret("1") + "\r\n" + newSecret("2") + "\n")}, newJob(payload))
	if string(body) != payload {
		t.Errorf("the body is %q", body)
	}
	for fill, isValid := range map[string]bool{"1": true, "2": true, "3": false} {
		verifier, err := standardwebhooks.NewWebhook(newSecret(fill))
		if err != nil {
			t.Fatal(err)
		}
		if err := verifier.Verify(body, request.Header); (err == nil) != isValid {
			t.Errorf("verifying with key %s: %v", fill, err)
		}
	}
}

func TestPublisherControlsNoHeader(t *testing.T) {
	job := newJob(`{"a":1}`)
	job.Topic, job.ClientID = "//other/../ä +%?\r\nA: b", "c\nB: c"
	job.Properties = message.Properties{
		ContentType: "text/plain\r\nC: d",
		User:        []message.UserProperty{{Name: "Host", Value: "other"}, {Name: "a=b", Value: "&\r\nD: e"}},
	}
	request, _ := receive(t, groupinfo.Sink{Headers: "X-Key: k:1\r\n\r\nUser-Agent: plant"}, job)
	request.Header.Del("Webhook-Timestamp")
	want := http.Header{
		"Authorization": {"Basic dXNlcjpodW50ZXIy"}, "X-Key": {"k:1"}, "User-Agent": {"plant"},
		"Content-Length": {"7"}, "Content-Type": {"application/json"}, "Webhook-Id": {"00af"},
		"Mqtt-Topic": {"//other/../%C3%A4%20%2B%25%3F%0D%0AA%3A%20b"}, "Mqtt-Client-Id": {"c%0AB%3A%20c"},
		"Mqtt-Qos": {"2"}, "Mqtt-Attempt": {"1"}, "Mqtt-Received-At": {"2027-01-15T08:00:00.123456Z"},
		"Mqtt-User-Properties": {"Host=other&a%3Db=%26%0D%0AD%3A%20e"},
	}
	if diff := cmp.Diff(want, request.Header); diff != "" {
		t.Errorf("headers (-want +got):\n%s", diff)
	}
	if request.RequestURI != "/hook/7hunter2x9Q?key=hunter2a" || !strings.HasPrefix(request.Host, "127.0.0.1:") {
		t.Errorf("the request went to %s%s", request.Host, request.RequestURI)
	}
}

func TestContentType(t *testing.T) {
	for declared, want := range map[string]string{"": "application/octet-stream", "celsius": "application/octet-stream", "text/csv; a=b": "text/csv; a=b"} {
		job := newJob("1,2")
		job.Properties.ContentType = declared
		if got := chooseContentType(&job); got != want {
			t.Errorf("%q became %q, want %q", declared, got, want)
		}
	}
}

func TestJSONBody(t *testing.T) {
	for payload, field := range map[string]string{"": `"payload":""`, `{"a":1}`: `"payload":"{\"a\":1}"`, "\xff": `"payload_base64":"/w=="`} {
		job := newJob(payload)
		job.Properties = message.Properties{ContentType: "a/b", ResponseTopic: "r", CorrelationData: []byte{0}, User: []message.UserProperty{{Name: "n", Value: "v"}}}
		request, body := receive(t, groupinfo.Sink{Body: "json"}, job)
		want := `{"type":"mqtt.message","timestamp":"2027-01-15T08:00:00.123456Z","data":{"id":"00af","topic":"orders/new","qos":2,"client_id":"shop",` + field +
			`,"content_type":"a/b","response_topic":"r","correlation_data_base64":"AA==","user_properties":[{"name":"n","value":"v"}]}}`
		if string(body) != want || request.Header.Get("Content-Type") != "application/json" {
			t.Errorf("got %s\n%s, want\n%s", request.Header.Get("Content-Type"), body, want)
		}
	}
}

func TestTopicTooLongForHeaders(t *testing.T) {
	job := newJob("")
	job.Topic = strings.Repeat("t", maxMetadataSize)
	checkOutcome(t, post(t.Context(), serve(t, groupinfo.Sink{}, nil), job), sink.Rejected, "set body=json")
	receive(t, groupinfo.Sink{Body: "json"}, job)
}

// answerAsTold answers with the status and Retry-After in the body of the request, and repeats the request's credentials.
func answerAsTold(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	code, retryAfter, _ := strings.Cut(string(body), " ")
	status := http.StatusOK
	fmt.Sscan(code, &status)
	w.Header().Set("Location", "/moved")
	w.Header().Set("Date", "Fri, 15 Jan 2027 08:00:00 GMT")
	w.Header().Set("Retry-After", retryAfter)
	w.WriteHeader(status)
	fmt.Fprintf(w, "no\r\n\x1b%s %s %s", r.RequestURI, r.Header.Get("Authorization"), r.Header.Get("X-Key"))
}

func TestStatuses(t *testing.T) {
	target := serve(t, groupinfo.Sink{Headers: "X-Key: hunter2b"}, answerAsTold)
	for verdict, statuses := range map[sink.Verdict][]int{
		sink.Unavailable: {301, 302, 303, 307, 308, 401, 402, 403, 404, 405, 407, 408, 410, 414, 421, 429, 502, 503, 504, 507, 521},
		sink.Failed:      {400, 409, 418, 500, 501},
		sink.Rejected:    {413, 415, 422, 431},
	} {
		for _, status := range statuses {
			checkOutcome(t, post(t.Context(), target, newJob(fmt.Sprint(status))), verdict, fmt.Sprint("answered ", status))
		}
	}
	for _, status := range []string{"200", "202", "204", "200 5"} {
		checkOutcome(t, post(t.Context(), target, newJob(status)), sink.Stored, "<nil>")
	}
	checkOutcome(t, post(t.Context(), target, newJob("422")), sink.Rejected, "422 Unprocessable Entity (no /hook/xxxxx?xxxxx xxxxx xxxxx xxxxx)")
}

func TestRetryAfter(t *testing.T) {
	target := serve(t, groupinfo.Sink{}, answerAsTold)
	for answer, want := range map[string]time.Duration{
		"429 7": 7 * time.Second, "500 2": 2 * time.Second, "429 99999999999999": maxWait, "429 -1": 0, "503 soon": 0,
		"503 Fri, 15 Jan 2027 08:01:30 GMT": 90 * time.Second, "503 Fri, 15 Jan 2027 07:00:00 GMT": 0,
	} {
		if got := post(t.Context(), target, newJob(answer)); got.Verdict != sink.Unavailable || got.Wait != want {
			t.Errorf("%s gave %+v, want a pause of %v", answer, got, want)
		}
	}
}

func TestEndlessResponse(t *testing.T) {
	target := serve(t, groupinfo.Sink{}, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		for err := error(nil); err == nil; {
			_, err = w.Write(bytes.Repeat([]byte("a"), 4096))
		}
	})
	checkOutcome(t, post(t.Context(), target, newJob("")), sink.Failed, "("+strings.Repeat("a", maxExcerpt)+")")
}

// pipeListener lets a service run in virtual time.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func TestServiceHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipeListener)
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if string(body) == "hang after the status" {
				w.(http.Flusher).Flush()
			}
			<-r.Context().Done()
		})}
		go server.Serve(listener)
		defer server.Close()
		target := openTarget(t, groupinfo.Sink{URL: "http://127.0.0.1"})
		target.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			client, service := net.Pipe()
			listener <- service
			return client, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		checkOutcome(t, post(ctx, target, newJob("hang")), sink.Unavailable, "did not answer in time")
		checkOutcome(t, post(t.Context(), target, newJob("hang after the status")), sink.Stored, "")
	})
}

func TestPrivateAuthority(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(answerAsTold))
	defer server.Close()
	d := groupinfo.Sink{URL: redact.Secret(server.URL + "?key=hunter2")}
	checkOutcome(t, post(t.Context(), openTarget(t, d), newJob("200")), sink.Unavailable, "give the sink a ca-file")

	d.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(d.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	target := openTarget(t, d)
	checkOutcome(t, post(t.Context(), target, newJob("200")), sink.Stored, "")
	server.Close()
	checkOutcome(t, post(t.Context(), target, newJob("200")), sink.Unavailable, "cannot be reached")
}

func TestTestSendsNoMessage(t *testing.T) {
	for _, c := range []struct {
		status  int
		secret  string
		isError bool
	}{
		{200, "", false},
		{404, "", false},
		{405, "", false},
		{401, newSecret("1"), false},
		{401, "", true},
		{302, "", true},
		{500, "", true},
		{501, "", false},
		{503, "", true},
	} {
		target := serve(t, groupinfo.Sink{Secret: redact.Secret(c.secret)}, func(w http.ResponseWriter, r *http.Request) {
			if _, _, hasUser := r.BasicAuth(); r.Method != http.MethodHead || r.Header.Get("Webhook-Id") != "" || !hasUser {
				t.Errorf("got %s with %v", r.Method, r.Header)
			}
			w.WriteHeader(c.status)
		})
		report, err := target.Test(t.Context())
		if (err != nil) != c.isError || !strings.Contains(fmt.Sprint(report, err), fmt.Sprint(c.status)) {
			t.Errorf("%+v: got %q and %v", c, report, err)
		}
	}
}

func TestInvalidDefinitions(t *testing.T) {
	const valid = "https://127.0.0.1/hook"
	for _, c := range []struct {
		definition groupinfo.Sink
		want       string
	}{
		{groupinfo.Sink{URL: "127.0.0.1/hunter2"}, "url must have the form"},
		{groupinfo.Sink{URL: "https://u:hunter2%zz@127.0.0.1"}, "url is invalid"},
		{groupinfo.Sink{URL: "https://u:1#hunter2@127.0.0.1"}, "url is invalid"},
		{groupinfo.Sink{URL: valid + "/${topic}"}, "url must not have placeholders"},
		{groupinfo.Sink{URL: valid, Secret: "whsec_hunter2"}, "secret must be whsec_"},
		{groupinfo.Sink{URL: valid, Secret: "whsec_aHVudGVy"}, "at least 24 random bytes"},
		{groupinfo.Sink{URL: valid, Headers: "A: b\nBearer hunter2"}, "in line 2"},
		{groupinfo.Sink{URL: valid, Headers: "A: hunter2\rB: c"}, "in line 1"},
		{groupinfo.Sink{URL: valid, Headers: "webhook-id: hunter2"}, "headers must not have webhook-id"},
		{groupinfo.Sink{URL: "https://u:hunter2@127.0.0.1", Headers: "Authorization: a"}, "if the URL has a user"},
		{groupinfo.Sink{URL: valid, Body: "xml"}, "body must be payload or json"},
		{groupinfo.Sink{URL: valid, CAFile: "missing.pem"}, "ca_file cannot be used"},
		{groupinfo.Sink{URL: valid, CAFile: "missing.pem"}, "the broker reads this file on each node"},
		{groupinfo.Sink{URL: "http://127.0.0.1", CAFile: "ca.pem"}, "ca_file needs a URL"},
	} {
		_, err := New("test", c.definition)
		if _, ok := errors.AsType[*groupinfo.FieldError](err); !ok || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q without the secret", err, c.want)
		}
	}
}
