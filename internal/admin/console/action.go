package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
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
	// ask comes first, also after a confirmation, and returns nil if the action may go ahead. It is optional.
	ask func(*request, action) (*question, error)
	// verb is the title and the button of the action's questions.
	verb string
	// destroys makes that button red.
	destroys bool
	// endsQueue is set for an action on a whole queue, such as deleting a group. If work has arrived since its question, the console asks
	// again. The function returns the bounds of that new question, which cover everything that the queue has now.
	endsQueue func(*request) (url.Values, error)
	// long is set if the action may take minutes.
	long *longAction
	// keepsForm: the form stays filled in after a success.
	keepsForm bool
}

// actions has the actions by their paths.
var actions = map[string]action{
	"client/disconnect":  {call: disconnectClient, ask: askIfMoreArrived(findClientArrivals), verb: "Delete the session", destroys: true, endsQueue: boundClient},
	"client/purge":       {call: purgeQueue, ask: askIfMoreArrived(findClientArrivals), verb: "Clear the queue", destroys: true, endsQueue: boundClient},
	"clients/disconnect": {call: disconnectSelected, ask: askBeforeCleanup, verb: "Delete the sessions", destroys: true},
	"bans/add":           {call: addBan, ask: askBeforeBan, verb: "Add the ban"},
	"bans/delete":        {call: deleteBan},
	"messages/publish":   {call: publishMessage, keepsForm: true},
	"retained/delete":    {call: deleteRetained, verb: "Delete the retained message", destroys: true},
	"trace/stop":         {call: stopTraces},

	"group/add":     {call: addGroup, ask: askOnWarnings, verb: "Declare the group"},
	"group/set":     {call: setGroup, ask: askOnWarnings, verb: "Save the settings", destroys: true},
	"group/pause":   {call: pauseGroup},
	"group/delete":  {call: deleteGroup, ask: askIfMoreArrived(findGroupArrivals), verb: "Delete the group", destroys: true, endsQueue: boundGroup},
	"group/release": {call: releaseJobs, verb: "Take back the jobs", endsQueue: boundByNow},
	"group/copy": {
		call: copyHistory, ask: askBeforeCopy, verb: "Copy the messages",
		long: &longAction{title: "Copying messages", warnOfRepeats: warnOfRepeatedCopy},
	},
	"group/purge": {call: purgeGroup, long: &longAction{title: "Deleting jobs", measure: (*pb.Group).GetDropped}},
	"group/move":  {call: moveJobs, long: &longAction{title: "Moving jobs", measure: (*pb.Group).GetMoved}},
	"group/replay": newJobAction(replayDeadLetters, "Replay the dead letters", "Replaying dead letters",
		"Each becomes a new job. A worker may already have done it, above all if its outcome is completed or unknown.", countRemovedLetters),
	"group/discard": newJobAction(deleteDeadLetters, "Delete the dead letters", "Deleting dead letters",
		"It cannot be undone.", countRemovedLetters).markDestroying(),
	"jobs/cancel": newJobAction(cancelJobs, "Cancel the jobs", "Cancelling jobs",
		"A job that a worker has begun goes on. A delayed message is cancelled for all its receivers. It cannot be undone.",
		(*pb.Group).GetCancelled).markDestroying(),
	"jobs/retry": newJobAction(retryJobs, "Retry the jobs now", "Retrying jobs",
		"Their pause ends, and the next failure uses up an attempt as usual.", nil).markRepeating(),

	"sink/add":    {call: addSink, ask: askOnWarnings, verb: "Add the sink"},
	"sink/set":    {call: setSink},
	"sink/test":   {call: testSink, keepsForm: true},
	"sink/delete": {call: deleteSink, ask: askIfMoreArrived(findGroupArrivals), verb: "Delete the sink", destroys: true, endsQueue: boundGroup},

	"nodes/drain":    {call: drainNode, long: &longAction{title: "Draining the node", afterStop: "the node stays cordoned until you uncordon it"}},
	"nodes/uncordon": {call: uncordonNode},
	"nodes/release":  {call: releaseHeldWork, ask: askBeforeRelease, verb: "Release the held work", destroys: true},
	"bridges/start":  {call: startBridge},
	"bridges/stop":   {call: stopBridge},
	"settings/set":   {call: changeSetting},
	"settings/reset": {call: resetSetting},

	"users/add":          {call: addUser},
	"users/set":          {call: setUser},
	"users/password":     {call: setPassword},
	"users/delete":       {call: deleteUser},
	"permissions/add":    {call: addRule, verb: "Replace the rule"},
	"permissions/delete": {call: deleteRule},
	"keys/create":        {call: createKey},
	"keys/revoke":        {call: revokeKey},
}

// ListActions returns the paths below Path to which forms send their actions.
func ListActions() []string { return slices.Sorted(maps.Keys(actions)) }

type resultKey struct{}

// serveAction performs an action unless the same form has already done so, and responds with a page.
func (s *Console) serveAction(a action) func(*request) error {
	return func(r *request) error {
		r.removeDeadlines()
		key := s.sign("attempt", r.URL.Path, r.PostForm.Encode())
		res := result{err: s.openQuestion(r)}
		if res.err == nil {
			res = s.attempts.runOnce(r, key, func(r *request) result { return s.perform(r, a) })
		}
		res.Action, res.Verb, res.Destroys, res.keepsForm = r.URL.Path, a.verb, a.destroys, a.keepsForm
		if res.Question != nil {
			res.Sealed = s.sealQuestion(r, res.Question)
		}
		s.showAgain(r, &res)
		return nil
	}
}

// showAgain responds to a form with its page. res may be nil.
func (s *Console) showAgain(r *request, res *result) {
	ctx, address := r.Context(), r.formText("from")
	if res != nil {
		ctx, address = context.WithValue(ctx, resultKey{}, res), cmp.Or(res.next, address)
	}
	page := r.Clone(ctx)
	page.Method = http.MethodGet
	page.URL, _ = url.Parse(ownPage(address)) // ownPage has parsed it
	s.mux.ServeHTTP(r.w, page)
}

func (s *Console) perform(r *request, a action) result {
	if id := r.formText(continuesField); id != "" && a.long != nil {
		return s.Operations.resume(r, a, id)
	}
	if a.ask != nil {
		if q, err := a.ask(r, a); q != nil || err != nil {
			return result{Question: q, err: err}
		}
	}
	if a.long != nil {
		return s.Operations.start(r, a)
	}
	res := a.run(r.withContext(admin.WithCeilings(r.Context(), r.PostForm[ceilingField]...)))
	switch code := status.Code(res.err); {
	case code == admin.AboveCeiling:
		res.Question, res.err = a.askAgain(r)
	case code == codes.Unimplemented && a.endsQueue != nil && r.PostForm.Has(markField):
		res.Question, res.err = a.askWithoutMark(r)
	}
	return res
}

func (a action) run(r *request) result {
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

const (
	// keptAttempts is how many sent forms a node remembers.
	keptAttempts = 4096
	// attemptGrace is how long an action goes on without a browser. A double click ends the first request just before the second begins.
	attemptGrace = 10 * time.Second
)

// attempts lets a form that is sent again get the result of the first time.
type attempts struct{ byForm *lru.Cache[string, *attempt] }

type attempt struct {
	ctx      context.Context //nolint:containedctx // it outlives the request
	cancel   context.CancelFunc
	watchers atomic.Int32
	done     chan struct{} // closed when result is set
	result   result
}

func newAttempts() attempts {
	byForm, _ := lru.New[string, *attempt](keptAttempts) // the size is positive
	return attempts{byForm}
}

// runOnce calls perform only for the first request with some key, and returns its result to all of them.
func (all attempts) runOnce(r *request, key string, perform func(*request) result) result {
	a := &attempt{done: make(chan struct{})}
	a.ctx, a.cancel = context.WithCancel(context.WithoutCancel(r.Context()))
	first, isRepeated, _ := all.byForm.PeekOrAdd(key, a)
	if isRepeated {
		a = first
	}
	a.watchers.Add(1)
	context.AfterFunc(r.Context(), a.leave)
	if !isRepeated {
		a.run(r, perform)
	}
	<-a.done
	res := a.result
	if a.ctx.Err() != nil {
		res.response = nil // the Back button must not show a secret to the next person at that screen
	}
	return res
}

func (a *attempt) run(r *request, perform func(*request) result) {
	defer close(a.done)
	a.result = perform(r.withContext(a.ctx))
}

func (a *attempt) leave() {
	a.watchers.Add(-1)
	time.AfterFunc(attemptGrace, func() {
		if a.watchers.Load() == 0 {
			a.cancel()
		}
	})
}

// result is the outcome of an action.
type result struct {
	effect.Report
	Time     time.Time
	response any
	err      error
	// next is the page to show instead of that of the form, or empty.
	next string
	// Question is set if nothing has been done yet. Sent to Action, Sealed confirms it.
	Question       *question
	Action, Sealed string
	// Verb, Destroys and keepsForm are those of the action.
	Verb      string
	Destroys  bool
	keepsForm bool
	// Continues: the action has become an operation, which will have the result.
	Continues bool
}

// Summary returns the numbers of the change as mqadmin prints them. It is empty if the action is not one that changes something.
func (res *result) Summary() string { return summarize(res.Counts, res.IsDryRun) }

func summarize(counts map[string]uint64, isDryRun bool) string {
	switch text := effect.Describe(counts, isDryRun); {
	case counts == nil || text != "":
		return sentence(separateDigits(text))
	case isDryRun:
		return "Nothing would change."
	}
	return "Nothing was changed."
}

// Refusal returns why the action was not performed, or "".
func (res *result) Refusal() string { return describeError(res.err) }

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
