package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// This file lets a long action outlive its page. An operation is one run of such an action. peers.go shares it with the other nodes.

const (
	// operationPatience is how long a response waits for the result, before it shows the progress instead.
	operationPatience = 2 * time.Second
	// keptOperations limits the running operations and the results together.
	keptOperations = 32
	// settleTime lets the nodes notice that a call has ended, before the console counts what is left.
	settleTime = 500 * time.Millisecond
	// continuesField has the ID of the operation whose form an action takes instead of its own.
	continuesField = "continues"
	// noRecordWarning is for continuing an action that has left no record of its work.
	noRecordWarning = "the nodes cannot tell which of them were already done, so those would be done again"
)

var (
	errTooManyOperations = status.Error(codes.ResourceExhausted, "too many long actions are running; wait for one of them, or stop it on the overview")
	errCannotContinue    = status.Error(codes.FailedPrecondition, "this action is running again, has ended, or was dismissed")
)

// longAction describes an action that may take minutes. Its form must bound it, so that sending the form again does only the rest.
type longAction struct {
	title string
	// afterStop is a warning for the result of a stopped action, about a side effect that the stop does not undo. It may be empty.
	afterStop string
	// measure returns the counter of a group that shows the progress of a call without a stream. It may be nil.
	measure func(*pb.Group) uint64
	// warnOfRepeats gets the dry run of the rest, and says why continuing may do some work twice. If it returns a warning, the console
	// asks first. It is nil if finished jobs leave the selection of the action, as in a purge.
	warnOfRepeats func(preview any) []string
}

// Operations has the long actions of the cluster, as far as one node knows them.
type Operations struct {
	node  string
	peers Peers
	woken chan struct{}
	// life ends with Close, which then waits for running.
	life    context.Context //nolint:containedctx // it outlives every request
	end     context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex   // guards the fields below, and those of each operation
	list []*operation // the oldest first
	// isFollowing: the last merge has left a running operation, so Run already uses busyInterval.
	isFollowing bool
}

// NewOperations returns an empty list for the node with some name. peers may be nil.
func NewOperations(node string, peers Peers) *Operations {
	life, end := context.WithCancel(context.Background())
	return &Operations{node: node, peers: peers, woken: make(chan struct{}, 1), life: life, end: end}
}

// operation adds the state that the nodes do not share.
type operation struct {
	operationState
	// stop is nil unless this process has begun the operation.
	stop context.CancelFunc
	// isPrivate: the response to the form is still waiting for the result, so the other nodes need not know the operation yet.
	isPrivate bool
	// heard is when the present version has arrived.
	heard time.Time
	// countedWith names the nodes that were running when Rest was counted.
	countedWith string
}

// operationState is an operation as a page shows it. The nodes exchange it as JSON, so its fields must keep their names.
type operationState struct {
	ID, Title, By string
	// Action is a key of actions, and Form has its fields with the bounds of the question.
	Action string
	Form   url.Values
	// Runner is the node that makes the call. Version grows while it does, and is math.MaxInt64 once there is a result.
	Runner  string
	Version int64
	// Group or Node is the object of the action.
	Group, Node string
	// Ended is zero until there is a result, which is either Report or Refusal.
	Began, Ended time.Time
	Report       effect.Report
	Refusal      string
	// Total is 0 while it is unknown.
	Done, Total int64
	// IsInterrupted: the runner is down or has restarted, and has reported no result. IsIncomplete: the result lacks a node.
	IsInterrupted, IsIncomplete bool
	// A dismissed operation stays in the list, so that another node cannot bring it back.
	IsStopping, IsDismissed bool
	// Rest is a sentence about the remaining work of an operation that can be continued. It is empty until this node has counted that work.
	Rest string `json:"-"`
}

// IsRunning reports whether the operation has neither ended nor lost its runner.
func (op operationState) IsRunning() bool { return op.Ended.IsZero() && !op.IsInterrupted }

// CanContinue reports whether a missing node has left a part of the action undone.
func (op operationState) CanContinue() bool {
	return (op.IsInterrupted || op.IsIncomplete) && !op.IsDismissed
}

// Result returns nil until the operation has ended.
func (op operationState) Result() *result {
	if op.Ended.IsZero() {
		return nil
	}
	return &result{Report: op.Report, Time: op.Ended}
}

// isOpenTo reports whether a role may begin, stop, continue or dismiss the operation.
func (op operationState) isOpenTo(role pb.Role) bool {
	return role >= pb.Role_ROLE_ADMIN || role >= pb.Role_ROLE_OPERATOR && op.Node == ""
}

// formOfRest returns the form that continues the operation.
func (op operationState) formOfRest() url.Values {
	form := maps.Clone(op.Form)
	form.Del("restart") // a copy would forget what it has added
	if form.Has(totalField) {
		form.Set(totalField, strconv.FormatInt(op.Total-op.Done, 10))
	}
	return form
}

// obeyStop requires the lock.
func (op *operation) obeyStop() {
	if op.stop != nil && (op.IsStopping || op.IsDismissed) {
		op.stop()
	}
}

// Close stops the operations of this node, and waits for their ends. The other nodes then show them as interrupted.
func (all *Operations) Close() {
	all.mu.Lock()
	all.end()
	all.mu.Unlock()
	all.running.Wait()
}

// goUntilClosed runs a function in the background, with the values of a request's context. After Close, it does nothing.
func (all *Operations) goUntilClosed(ctx context.Context, run func(context.Context)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.spawn(ctx, run)
}

// spawn is goUntilClosed for a caller that has locked mu. It returns the function that ends the context earlier.
func (all *Operations) spawn(ctx context.Context, run func(context.Context)) context.CancelFunc {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	if all.life.Err() == nil {
		all.running.Go(func() {
			defer stop()
			defer context.AfterFunc(all.life, stop)()
			run(ctx)
		})
	}
	return stop
}

// start returns the result of an action that ends soon, and otherwise leaves the action running.
func (all *Operations) start(r *request, a action) result {
	op := all.describe(r, a)
	if !op.isOpenTo(r.id.Role) { // the API refuses it, and a caller without the role must not fill the list
		return a.run(r)
	}
	op.isPrivate = true
	ended, err := all.launch(r, a, op)
	if err != nil {
		return result{err: err}
	}
	res := result{Continues: true}
	select {
	case res = <-ended:
	case <-time.After(operationPatience):
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if res.Continues || r.browser.Err() != nil { // without a browser, the result waits for the next page
		op.isPrivate = false
		all.Wake()
	} else {
		all.list = slices.DeleteFunc(all.list, func(o *operation) bool { return o == op })
	}
	return res
}

// resume replaces an interrupted or incomplete operation by a new one with the same bounds, which runs on this node.
func (all *Operations) resume(r *request, a action, id string) result {
	all.exchange(r.Context()) // another node may know that it has ended, or may have continued it
	var former operationState
	all.change(id, r.id.Role, func(op *operation) { former = op.operationState })
	if !former.CanContinue() || Path+former.Action != r.URL.Path {
		return result{err: errCannotContinue}
	}
	rest := r.withForm(former.formOfRest())
	if a.long.warnOfRepeats != nil && !r.isConfirmed {
		preview, err := a.preview(rest)
		if err != nil {
			return result{err: err}
		}
		if warnings := a.long.warnOfRepeats(preview); len(warnings) > 0 {
			q := r.newQuestion(preview)
			q.Warnings = slices.Concat(warnings, q.Warnings)
			return result{Question: q}
		}
	}
	isClaimed := false
	all.change(id, r.id.Role, func(op *operation) {
		isClaimed = op.CanContinue()
		op.IsDismissed = op.IsDismissed || isClaimed
	})
	if !isClaimed {
		return result{err: errCannotContinue}
	}
	_, err := all.launch(rest, a, all.describe(rest, a))
	all.Wake()
	return result{Continues: err == nil, err: err}
}

func (all *Operations) describe(r *request, a action) *operation {
	form := maps.Clone(r.PostForm)
	form.Del("token") // it belongs to the login
	return &operation{operationState: operationState{
		ID: rand.Text(), Title: a.long.title, By: r.id.Name, Action: strings.TrimPrefix(r.URL.Path, Path), Form: form, Runner: all.node,
		Group: r.formText("name"), Node: r.formText("node"), Began: time.Now(),
	}}
}

// launch adds an operation to the list, and runs it in the background.
func (all *Operations) launch(r *request, a action, op *operation) (<-chan result, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.trim(keptOperations - 1)
	if all.life.Err() != nil || len(all.list) >= keptOperations {
		return nil, errTooManyOperations
	}
	ended := make(chan result, 1)
	all.list = append(all.list, op)
	op.stop = all.spawn(r.Context(), func(ctx context.Context) {
		own := r.withContext(ctx)
		own.onProgress = func(done, total int64) {
			all.mu.Lock()
			defer all.mu.Unlock()
			op.Done, op.Total = done, total
		}
		ended <- all.runToEnd(own, a, op)
	})
	return ended, nil
}

// trim drops the oldest operations that no longer run, until at most size are left. The caller has locked mu.
func (all *Operations) trim(size int) {
	surplus := len(all.list) - size
	all.list = slices.DeleteFunc(all.list, func(op *operation) bool {
		isDropped := surplus > 0 && (!op.IsRunning() || op.IsDismissed)
		if isDropped {
			surplus--
		}
		return isDropped
	})
}

func (all *Operations) runToEnd(r *request, a action, op *operation) result {
	if a.long.measure != nil && r.PostForm.Has(totalField) {
		if first, err := r.readFigures(); err == nil {
			watching := r.withContext(r.Context()) // the action changes its own request
			all.running.Go(func() { watching.followFigures(a.long.measure, first) })
		}
	}
	res := a.run(r)
	isStopped := r.Context().Err() != nil
	if res.err != nil && all.life.Err() != nil {
		return res // the operation stays without a result
	} else if res.err != nil && isStopped {
		res = a.describeStop(r)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	op.Report, op.Refusal = res.Report, res.Refusal()
	op.Ended, op.Version = time.Now(), math.MaxInt64
	op.IsIncomplete = !isStopped && (len(res.Failures) > 0 || res.IsOutage())
	if !op.isPrivate {
		all.Wake()
	}
	return res
}

// describeStop counts what is left with a dry run, because a call that is cancelled returns no numbers.
func (a action) describeStop(r *request) result {
	res := result{Time: time.Now()}
	text, failures := a.countRest(r.withContext(context.WithoutCancel(r.Context())))
	res.Warn("the action was stopped, and what it had done by then stays done", text, a.long.afterStop)
	res.Failures = failures
	return res
}

// countRest returns a sentence about the work that a form would still do, and the nodes that this number lacks. The sentence names
// its time, because it stays on the page after another action has done that work.
func (a action) countRest(r *request) (text string, failures []*pb.NodeFailure) {
	ctx, cancel := context.WithTimeout(r.Context(), 4*fanout.NodeTimeout)
	defer cancel()
	cadence.Pause(ctx, settleTime)
	counting := r.withContext(ctx)
	counting.onProgress = nil
	preview, err := a.preview(counting)
	if err != nil {
		return "the rest could not be counted: " + messageOf(err), nil
	}
	rest := effect.Read(preview)
	change := cmp.Or(effect.Describe(rest.Counts, true), "nothing more would change")
	if len(rest.Failures) > 0 {
		change += " on the nodes that answered"
	}
	return "as of " + moment(time.Now()) + ", " + change + " if you repeated it", rest.Failures
}

// find returns nil for an unknown ID. The caller has locked mu.
func (all *Operations) find(id string) *operation {
	if i := slices.IndexFunc(all.list, func(op *operation) bool { return op.ID == id }); i >= 0 {
		return all.list[i]
	}
	return nil
}

// change calls do with the lock held, if there is such an operation and the role suffices.
func (all *Operations) change(id string, role pb.Role, do func(*operation)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if op := all.find(id); op != nil && op.isOpenTo(role) {
		do(op)
		op.obeyStop()
	}
}

// listFor returns the operations that belong on a page: all on the overview, and otherwise those of the page's object.
func (all *Operations) listFor(page, group string) (shown []operationState) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, op := range all.list {
		isOfGroup := slices.Contains([]string{"group", "group_history", "job"}, page) && op.Group == group
		belongs := page == "overview" || page == "nodes" && op.Node != "" || isOfGroup
		if belongs && !op.IsDismissed {
			shown = append(shown, op.operationState)
		}
	}
	return shown
}

// stopOperation keeps the result, also if the operation has ended since the page was made.
func (s *Console) stopOperation(r *request) error {
	s.Operations.change(r.formText("id"), r.id.Role, func(op *operation) { op.IsStopping = true })
	s.Operations.Wake()
	s.showAgain(r, nil)
	return nil
}

func (s *Console) dismissOperation(r *request) error {
	s.Operations.change(r.formText("id"), r.id.Role, func(op *operation) { op.IsDismissed = op.IsDismissed || !op.IsRunning() })
	s.Operations.Wake()
	s.showAgain(r, nil)
	return nil
}

// reportProgress tells the operation of a request how far it is. It does nothing in a dry run.
func (r *request) reportProgress(done, total uint64) {
	if r.onProgress != nil {
		r.onProgress(int64(done), int64(total))
	}
}
