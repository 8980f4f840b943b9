package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// This file has the one way in which the console performs an action. The response to a form is the page of that form, with the answer
// of the admin API above it.

// action is what a form does.
type action struct {
	// call returns the response of the admin API, and writes nothing to the browser.
	call func(*request) (any, error)
	// asksOnWarnings: a dry run comes first, and the user has to confirm its warnings.
	asksOnWarnings bool
	// keepsForm: the form stays filled in after a success.
	keepsForm bool
}

// actions has the actions by their paths.
var actions = map[string]action{
	"client/disconnect":  {call: disconnectClient},
	"client/purge":       {call: purgeQueue},
	"clients/disconnect": {call: disconnectSelected},
	"bans/add":           {call: addBan, asksOnWarnings: true},
	"bans/delete":        {call: deleteBan},
	"messages/publish":   {call: publishMessage, keepsForm: true},
	"retained/delete":    {call: deleteRetained},
	"trace/stop":         {call: stopTraces},

	"group/add":     {call: addGroup, asksOnWarnings: true},
	"group/set":     {call: setGroup, asksOnWarnings: true},
	"group/pause":   {call: pauseGroup},
	"group/delete":  {call: deleteGroup},
	"group/purge":   {call: purgeGroup},
	"group/move":    {call: moveJobs},
	"group/release": {call: releaseJobs},
	"group/replay":  {call: replayDeadLetters},
	"group/discard": {call: deleteDeadLetters},
	"group/copy":    {call: copyHistory},
	"sink/add":      {call: addSink, asksOnWarnings: true},
	"sink/set":      {call: setSink},
	"sink/test":     {call: testSink, keepsForm: true},
	"sink/delete":   {call: deleteSink},

	"nodes/drain":    {call: drainNode},
	"nodes/uncordon": {call: uncordonNode},
	"bridges/start":  {call: startBridge},
	"bridges/stop":   {call: stopBridge},
	"settings/set":   {call: changeSetting},
	"settings/reset": {call: resetSetting},

	"users/add":          {call: addUser},
	"users/set":          {call: setUser},
	"users/password":     {call: setPassword},
	"users/delete":       {call: deleteUser},
	"permissions/add":    {call: addRule},
	"permissions/delete": {call: deleteRule},
	"keys/create":        {call: createKey},
	"keys/revoke":        {call: revokeKey},
}

// ListActions returns the paths below Path to which forms send their actions.
func ListActions() []string { return slices.Sorted(maps.Keys(actions)) }

// result is the outcome of an action.
type result struct {
	effect.Report
	Time     time.Time
	response any
	err      error
	// next is the page to show instead of that of the form, or empty.
	next string
	// Action is the address to which the form was sent. Sent there with Confirmation, the same form skips the question.
	Action, Confirmation string
	keepsForm            bool
}

type resultKey struct{}

// serveAction performs an action unless the same form has already done so, and responds with a page.
func (s *Console) serveAction(a action) func(*request) error {
	return func(r *request) error {
		r.removeDeadlines()
		confirmation := s.sign("confirmation", r.URL.Path, r.encodeIntention())
		res := s.attempts.runOnce(r, s.sign("attempt", r.URL.Path, r.PostForm.Encode()), func(r *request) result {
			return a.perform(r, isSame(r.PostForm.Get("confirmed"), confirmation))
		})
		res.Action, res.Confirmation, res.keepsForm = r.URL.Path, confirmation, a.keepsForm
		page := r.Clone(context.WithValue(r.Context(), resultKey{}, &res))
		page.Method = http.MethodGet
		page.URL, _ = url.Parse(ownPage(cmp.Or(res.next, r.formText("from")))) // ownPage has parsed it
		s.mux.ServeHTTP(r.w, page)
		return nil
	}
}

func (a action) perform(r *request, isConfirmed bool) result {
	if a.asksOnWarnings && !isConfirmed {
		trial := *r
		trial.conn = effect.WithDryRun(r.conn)
		preview, err := a.call(&trial)
		if warnings := effect.Read(preview).Warnings; err == nil && len(warnings) > 0 {
			err = status.Error(admin.AboveCeiling, strings.Join(warnings, "; "))
		}
		if err != nil {
			return result{err: err}
		}
	}
	if !isConfirmed {
		r = r.withContext(admin.WithCeilings(r.Context(), r.PostForm[ceilingField]...))
	}
	response, err := a.call(r)
	if err != nil {
		return result{err: err}
	}
	return result{Report: effect.Read(response), Time: time.Now(), response: response, next: r.next}
}

// unchanged returns the response of an action that has had nothing to do.
func unchanged() effect.Report { return effect.Report{Counts: map[string]uint64{}} }

// removeDeadlines lifts the time limits of the HTTP listener, for a call that may take minutes.
func (r *request) removeDeadlines() {
	control := http.NewResponseController(r.w)
	_ = control.SetReadDeadline(time.Time{}) // a recorder has none
	_ = control.SetWriteDeadline(time.Time{})
}

// Summary returns the numbers of the change as mqadmin prints them. It is empty if the action is not one that changes something.
func (res *result) Summary() string {
	switch text := effect.Describe(res.Counts, res.IsDryRun); {
	case res.Counts == nil || text != "":
		return sentence(text)
	case res.IsDryRun:
		return "Nothing would change."
	}
	return "Nothing was changed."
}

// Refusal returns why the action was not performed, or "".
func (res *result) Refusal() string { return describeError(res.err) }

// IsQuestion reports whether the user can have the action performed in spite of the refusal.
func (res *result) IsQuestion() bool { return status.Code(res.err) == admin.AboveCeiling }

// IsOutage reports whether the action has failed because nodes are missing.
func (res *result) IsOutage() bool { return status.Code(res.err) == codes.Unavailable }

// Secret returns that of an API key that the action has created.
func (res *result) Secret() string {
	created, _ := res.response.(*pb.CreateApiKeyResponse)
	return created.GetSecret()
}

// SinkTest returns the results of the test of a sink, or nil.
func (res *result) SinkTest() *pb.TestSinkResponse {
	tested, _ := res.response.(*pb.TestSinkResponse)
	return tested
}
