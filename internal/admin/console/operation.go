package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// This file lets a long action outlive its page.

const (
	// operationPatience is how long a response waits for the result, before it shows the progress instead.
	operationPatience = 2 * time.Second
	// keptOperations limits the running operations and the results together.
	keptOperations = 32
	// settleTime lets the nodes notice that a call has ended, before the console counts what is left.
	settleTime = 500 * time.Millisecond
)

var errTooManyOperations = status.Error(codes.ResourceExhausted, "this node is running too many long actions; wait for one of them, or stop it on the overview")

// longAction describes an action that may take minutes.
type longAction struct {
	title string
	// afterStop says what stays changed if the action is stopped. It may be empty.
	afterStop string
	// measure returns the counter of a group that shows the progress of a call without a stream. It may be nil.
	measure func(*pb.Group) uint64
}

// Operations has the long actions that were begun in the consoles of one node. The zero value is ready for use.
type Operations struct {
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below, and the operationState of each operation
	list     []*operation
	isClosed bool
}

type operation struct {
	operationState
	stop context.CancelFunc
}

// operationState is an operation as a page shows it.
type operationState struct {
	ID, Title, By string
	// Group or Node is the object of the action.
	Group, Node string
	Began       time.Time
	// Total is 0 while it is unknown.
	Done, Total int64
	// Result is nil while the operation runs.
	Result *result
	// role is needed to stop the operation, or to dismiss its result.
	role pb.Role
}

// Close stops the operations, and waits for their ends.
func (all *Operations) Close() {
	all.mu.Lock()
	all.isClosed = true
	for _, op := range all.list {
		op.stop()
	}
	all.mu.Unlock()
	all.running.Wait()
}

// start returns the result of an action that ends soon, and otherwise leaves the action running.
func (all *Operations) start(r *request, a action) result {
	ctx, stop := context.WithCancel(context.WithoutCancel(r.Context()))
	op := &operation{stop: stop, operationState: operationState{
		ID: rand.Text(), Title: a.long.title, By: r.id.Name, Group: r.formText("name"), Node: r.formText("node"), Began: time.Now(), role: pb.Role_ROLE_OPERATOR,
	}}
	if op.Node != "" {
		op.role = pb.Role_ROLE_ADMIN
	}
	if r.id.Role < op.role { // the API refuses it, and a caller without the role must not fill the list
		stop()
		return a.run(r)
	}
	own, ended := r.withContext(ctx), make(chan result, 1)
	own.onProgress = func(done, total int64) {
		all.mu.Lock()
		defer all.mu.Unlock()
		op.Done, op.Total = done, total
	}
	if !all.launch(op, func() { ended <- all.runToEnd(own, a, op) }) {
		stop()
		return result{err: errTooManyOperations}
	}
	select {
	case res := <-ended:
		if r.browser.Err() == nil { // otherwise the result waits for the next page
			all.dismiss(op.ID, op.role)
		}
		return res
	case <-time.After(operationPatience):
		return result{Continues: true}
	}
}

// launch makes room by dropping the oldest result.
func (all *Operations) launch(op *operation, run func()) (isLaunched bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if i := slices.IndexFunc(all.list, func(o *operation) bool { return o.Result != nil }); i >= 0 && len(all.list) == keptOperations {
		all.list = slices.Delete(all.list, i, i+1)
	}
	if all.isClosed || len(all.list) == keptOperations {
		return false
	}
	all.list = append(all.list, op)
	all.running.Go(run)
	return true
}

func (all *Operations) runToEnd(r *request, a action, op *operation) result {
	defer op.stop()
	if a.long.measure != nil && r.PostForm.Has(totalField) {
		if first, err := r.readFigures(); err == nil {
			watching := r.withContext(r.Context()) // the action changes its own request
			all.running.Go(func() { watching.followFigures(a.long.measure, first) })
		}
	}
	res := a.run(r)
	if res.err != nil && r.Context().Err() != nil {
		res = all.describeStop(r, a)
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	op.Result = new(res)
	return res
}

// describeStop counts what is left with a dry run, because a call that is cancelled returns no numbers.
func (all *Operations) describeStop(r *request, a action) result {
	res := result{Time: time.Now()}
	all.mu.Lock()
	isClosed := all.isClosed
	all.mu.Unlock()
	if isClosed {
		return res
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), 4*fanout.NodeTimeout)
	defer cancel()
	cadence.Pause(ctx, settleTime)
	counting := r.withContext(ctx)
	counting.onProgress = nil
	preview, err := a.preview(counting)
	rest := effect.Read(preview)
	text := "if you repeated it now, " + cmp.Or(effect.Describe(rest.Counts, true), "nothing more would change")
	if err != nil {
		text = "the rest could not be counted: " + messageOf(err)
	}
	res.Warn("the action was stopped, and what it had done by then stays done", text, a.long.afterStop)
	res.Failures = rest.Failures
	return res
}

// dismiss forgets an operation that has ended.
func (all *Operations) dismiss(id string, role pb.Role) {
	all.change(id, role, func(i int, op *operation) {
		if op.Result != nil {
			all.list = slices.Delete(all.list, i, i+1)
		}
	})
}

// change calls do with the lock held, if there is such an operation and the role suffices.
func (all *Operations) change(id string, role pb.Role, do func(int, *operation)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if i := slices.IndexFunc(all.list, func(op *operation) bool { return op.ID == id && role >= op.role }); i >= 0 {
		do(i, all.list[i])
	}
}

// listFor returns the operations that belong on a page: all on the overview, and otherwise those of the page's object.
func (all *Operations) listFor(page, group string) (shown []operationState) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, op := range all.list {
		isOfGroup := slices.Contains([]string{"group", "group_history", "job"}, page) && op.Group == group
		if page == "overview" || page == "nodes" && op.Node != "" || isOfGroup {
			shown = append(shown, op.operationState)
		}
	}
	return shown
}

// stopOperation keeps the result, also if the operation has ended since the page was made.
func (s *Console) stopOperation(r *request) error {
	s.Operations.change(r.formText("id"), r.id.Role, func(_ int, op *operation) { op.stop() })
	s.showAgain(r, nil)
	return nil
}

func (s *Console) dismissOperation(r *request) error {
	s.Operations.dismiss(r.formText("id"), r.id.Role)
	s.showAgain(r, nil)
	return nil
}

// reportProgress tells the operation of a request how far it is. It does nothing in a dry run.
func (r *request) reportProgress(done, total uint64) {
	if r.onProgress != nil {
		r.onProgress(int64(done), int64(total))
	}
}
