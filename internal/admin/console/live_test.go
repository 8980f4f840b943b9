package console

import (
	"bufio"
	"encoding/json"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

func (a *api) TraceClient(r *pb.TraceClientRequest, s grpc.ServerStreamingServer[pb.TraceClientResponse]) error {
	if a.changed = r; a.err != nil {
		return a.err
	}
	s.Send(&pb.TraceClientResponse{Text: a.id})
	return s.Send(&pb.TraceClientResponse{
		Direction: pb.TraceDirection_TRACE_DIRECTION_RECEIVED, Connection: a.id, Text: a.id, Details: []string{a.id}, Payload: []byte(a.id), PayloadCut: true,
	})
}

func (a *api) TraceTopic(r *pb.TraceTopicRequest, s grpc.ServerStreamingServer[pb.TraceTopicResponse]) error {
	a.changed = r
	s.Send(&pb.TraceTopicResponse{Text: a.id, Missing: true})
	return s.Send(&pb.TraceTopicResponse{
		Details: []string{a.id, a.id}, Message: &pb.TracedMessage{ClientId: a.id, User: a.id, Address: a.id, Topic: a.id, Payload: []byte(a.id)},
	})
}

// feed is an API whose subscription runs a function.
type feed struct {
	*api
	run func(grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error
}

func (f feed) WatchMessages(_ *pb.WatchMessagesRequest, s grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error {
	s.Send(&pb.WatchMessagesResponse{})
	return f.run(s)
}

// stream sends a form, and returns all rows and the last update.
func (v *visitor) stream(path string, form url.Values) (rows string, last liveUpdate) {
	v.t.Helper()
	code, body := v.post(path, form)
	for line := range strings.Lines(body) {
		last = liveUpdate{}
		if err := json.Unmarshal([]byte(line), &last); err != nil {
			v.t.Fatalf("%s: status %d, %v: %s", path, code, err, body)
		}
		rows = last.Rows + rows
	}
	return rows, last
}

func streamPaths() []string { return []string{"messages/subscribe", "trace/client", "trace/topic"} }

func TestLiveRowsKeepStrangeNamesAsText(t *testing.T) {
	ownTags := regexp.MustCompile(`</?(tr|td|th|bdi|code|small|p|a|span|b|ul|li)( (class|scope|colspan|data-label|href)="[^"<>]*")*>`)
	for _, id := range []string{`<script>alert(1)</script>`, `"><img src=x onerror=alert(1)>`, `</td></tr></table>`, `{{.}}`, "a\u202eb"} {
		for _, path := range streamPaths() {
			rows, last := enter(t, newConsole(&api{id: id}, keyRing(), 1), "boss").stream(path, url.Values{"rate": {"100"}})
			text := ownTags.ReplaceAllString(rows, "")
			if strings.ContainsAny(text, "<>\u202e") || strings.Count(html.UnescapeString(text), display.Name(id)) < 2 || !last.IsLast || last.Error != "" {
				t.Errorf("%q in %s: %+v after %s", id, path, last, rows)
			}
		}
	}
}

func TestStreamsNeedTheTokenOfTheLogin(t *testing.T) {
	for _, path := range append(streamPaths(), "trace/stop", "sink/add", "sink/set", "sink/test", "sink/delete") {
		a := &api{id: "c1"}
		v := enter(t, newConsole(a, keyRing(), 1), "boss")
		form := url.Values{"rate": {"100"}}
		withoutToken, byLink := v.send(http.MethodPost, Path+path, form), v.send(http.MethodGet, Path+path+"?rate=100", nil)
		form.Set("token", v.token("bans"))
		v.header = http.Header{"Sec-Fetch-Site": {"cross-site"}}
		fromOtherSite := v.send(http.MethodPost, Path+path, form)
		isForbidden := withoutToken.StatusCode == http.StatusForbidden && fromOtherSite.StatusCode == http.StatusForbidden
		if !isForbidden || byLink.StatusCode != http.StatusNotFound || a.changed != nil {
			t.Errorf("%s: %s, %s and %s, with the call %v", path, withoutToken.Status, byLink.Status, fromOtherSite.Status, a.changed)
		}
	}
}

func TestRefusedStreamIsAnErrorPage(t *testing.T) {
	a := &api{err: status.Error(codes.ResourceExhausted, "too many streams")}
	code, page := enter(t, newConsole(a, keyRing(), 1), "boss").post("trace/client", url.Values{"rate": {"100"}})
	if code != http.StatusTooManyRequests || !strings.Contains(page, "Too many streams.") {
		t.Errorf("%d %s", code, page)
	}
}

func TestBusyStreamShowsTheLatestRowsAndCountsTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := feed{&api{}, func(s grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error {
			time.Sleep(updateInterval / 2)
			for i := range 1000 {
				s.Send(&pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: "t/" + strconv.Itoa(i)}}, Skipped: uint64(i / 400)})
			}
			return status.Error(codes.Unavailable, "the node is stopping")
		}}
		rows, last := enter(t, newConsole(f, keyRing(), 1), "boss").stream("messages/subscribe", url.Values{})
		topics := regexp.MustCompile(`t/\d+`).FindAllString(rows, -1)
		if len(topics) != rowsPerUpdate || topics[0] != "t/999" || !strings.Contains(rows, "skipped 902 messages") || last.Error != "The node is stopping." {
			t.Errorf("%+v after %s", last.Error, rows)
		}
	})
}

func waitForCaller(s grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error {
	<-s.Context().Done()
	return s.Context().Err()
}

// logouts is a ring whose logins can end.
type logouts struct {
	ring
	hasEnded atomic.Bool
}

func (l *logouts) IsLoggedOut(apikey.Login) bool { return l.hasEnded.Load() }

func TestStreamEndsWithTheLogin(t *testing.T) {
	for cause, want := range map[string]time.Duration{"logout": time.Minute, "lifetime": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			c, keys := newConsole(feed{&api{}, waitForCaller}, nil, 1), &logouts{ring: keyRing()}
			c.Keys = keys
			if cause == "logout" {
				time.AfterFunc(want, func() { keys.hasEnded.Store(true) })
			}
			began := time.Now()
			_, last := enter(t, c, "boss").stream("messages/subscribe", url.Values{})
			if took := time.Since(began); took < want || took > want+updateInterval || !strings.Contains(last.Error, "login has ended") {
				t.Errorf("%s: %+v after %v", cause, last, took)
			}
		})
	}
}

func TestStreamOutlastsTheTimeoutsOfTheListenerAndEndsWithTheConnection(t *testing.T) {
	const timeout = 300 * time.Millisecond
	ended := make(chan struct{})
	c := newConsole(feed{&api{}, func(s grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error {
		defer close(ended)
		<-time.After(2 * timeout)
		s.Send(&pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: "late"}}})
		return waitForCaller(s)
	}}, keyRing(), 1)
	c.IsOpen = true
	srv := httptest.NewUnstartedServer(c)
	srv.Config.ReadHeaderTimeout, srv.Config.ReadTimeout, srv.Config.WriteTimeout = time.Minute, timeout, timeout
	srv.Start()
	defer srv.Close()
	resp, err := srv.Client().PostForm(srv.URL+Path+"messages/subscribe", url.Values{"token": {(&visitor{t: t, h: c}).token("bans")}})
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(resp.Body)
	for !strings.Contains(lines.Text(), "late") {
		if !lines.Scan() {
			t.Fatalf("the stream ended early: %v", lines.Err())
		}
	}
	resp.Body.Close()
	<-ended
}
