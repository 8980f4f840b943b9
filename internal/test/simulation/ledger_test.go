package simulation_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// ledger is a history for the checker of linearizability: requests, answers and their order. Time
// alone is not sufficient: in virtual time an answer and the next request may have the same time,
// and would count as concurrent.
type ledger struct {
	mu    sync.Mutex
	clock int64
	// by the id of a session or by topic: each is linearizable for itself.
	parts map[string][]*porcupine.Operation
}

// call notes a request that is about to be sent. Without an answer its outcome
// is unknown: it takes effect any time later, or never.
func (l *ledger) call(part string, client int, input any) *porcupine.Operation {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	op := &porcupine.Operation{ClientId: client, Input: input, Call: l.clock, Return: math.MaxInt64}
	if l.parts == nil {
		l.parts = map[string][]*porcupine.Operation{}
	}
	l.parts[part] = append(l.parts[part], op)
	return op
}

// answered notes the answer to a request.
func (l *ledger) answered(op *porcupine.Operation, output any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	op.Output, op.Return = output, l.clock
}

// retract removes an operation that was never sent, or a read without an answer.
func (l *ledger) retract(part string, op *porcupine.Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parts[part] = slices.DeleteFunc(l.parts[part], func(o *porcupine.Operation) bool { return o == op })
}

// checkerPatience limits the real time for one part. The search may take exponential time, and an
// unfinished one fails the test.
const checkerPatience = 30 * time.Second

// check must be called outside of a bubble, whose time stands still meanwhile. It reports each part
// without a valid order.
func (l *ledger) check(model porcupine.Model, prefix string, wrong func(text string)) (operations, unknown int) {
	for part, ops := range l.parts {
		if !strings.HasPrefix(part, prefix) {
			continue
		}
		history := make([]porcupine.Operation, len(ops))
		for i, op := range ops {
			history[i] = *op
			if op.Output == nil {
				unknown++
			}
		}
		operations += len(ops)
		if r, info := porcupine.CheckOperationsVerbose(model, history, checkerPatience); r != porcupine.Ok {
			wrong(fmt.Sprintf("%s: linearizable: %v\n%s", part, r, describe(model, history, info)))
		}
	}
	return operations, unknown
}

// describe returns the longest prefix of a history with a valid order, and the following operations
// with the places of request and answer.
func describe(model porcupine.Model, history []porcupine.Operation, info porcupine.LinearizationInfo) string {
	const most = 25
	var b strings.Builder
	list := func(ops []int) {
		for _, i := range ops {
			op, until := history[i], "…"
			if op.Return != math.MaxInt64 {
				until = fmt.Sprint(op.Return)
			}
			fmt.Fprintf(&b, "%6d–%-6s %2d %s\n", op.Call, until, op.ClientId, model.DescribeOperation(op.Input, op.Output))
		}
	}
	var longest []int
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	fmt.Fprintf(&b, "an order explains %d of %d operations, these last:\n", len(longest), len(history))
	list(longest[max(0, len(longest)-most):])
	var rest []int
	for i := range history {
		if !slices.Contains(longest, i) {
			rest = append(rest, i)
		}
	}
	fmt.Fprintln(&b, "and none goes on with these, in the order of their requests:")
	list(rest[:min(most, len(rest))])
	return b.String()
}

// registry is the sequential specification of one client id: the connection that owns the session,
// and its subscriptions.
type registry struct {
	owner   int // number of the connection, 0 before the first
	durable bool
	subs    string // the filters, in order
}

// The requests of a client id. conn numbers its connections.
type (
	connecting struct {
		conn, node     int
		clean, durable bool
	}
	subscribing struct {
		conn   int
		filter string
	}
	unsubscribing subscribing
)

// The answers; nil is none.
type (
	present bool // CONNACK: the session was there
	granted struct{}
	existed bool // UNSUBACK: there was such a subscription
)

func registration() porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{registry{}} },
		Step: func(state, input, output any) []any {
			s := state.(registry)
			next, ok := s.step(input, output)
			if !ok {
				return nil
			}
			if in, connects := input.(connecting); connects && output == nil && !s.resumes(in) {
				return []any{next, registry{owner: in.conn}} // a new session ends if its client is refused after all
			}
			return []any{next}
		},
		DescribeOperation: func(in, out any) string { return fmt.Sprintf("%T%+v → %T %[3]v", in, in, out) },
	}
	return m.ToModel()
}

// resumes reports whether a client finds its session.
func (s registry) resumes(in connecting) bool { return s.durable && !in.clean }

// step returns the state after a request, and false if the answer to it is wrong.
func (s registry) step(input, output any) (registry, bool) {
	switch in := input.(type) {
	case connecting:
		resumed := s.resumes(in)
		if p, ok := output.(present); ok && bool(p) != resumed {
			return s, false
		}
		if !resumed {
			s.subs = ""
		}
		s.owner, s.durable = in.conn, in.durable
	case subscribing:
		if s.owner != in.conn { // taken over: it must not be granted any more
			return s, output == nil
		}
		if !has(s.subs, in.filter) {
			list := append(strings.Fields(s.subs), in.filter)
			slices.Sort(list)
			s.subs = strings.Join(list, " ")
		}
	case unsubscribing:
		if s.owner != in.conn {
			return s, output == nil
		}
		if e, ok := output.(existed); ok && bool(e) != has(s.subs, in.filter) {
			return s, false
		}
		s.subs = strings.Join(slices.DeleteFunc(strings.Fields(s.subs), func(f string) bool { return f == in.filter }), " ")
	}
	return s, true
}

func has(subs, filter string) bool { return slices.Contains(strings.Fields(subs), filter) }

// The requests about a topic: retaining a value, none with an empty one, and
// reading it by a SUBSCRIBE.
type (
	retaining string
	reading   struct{}
	value     string // the result of a read
)

// retainedValue is the sequential specification of one topic.
func retainedValue() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return "" },
		Step: func(state, input, output any) (bool, any) {
			if v, ok := input.(retaining); ok {
				return true, string(v)
			}
			return output == value(state.(string)), state
		},
		DescribeOperation: func(in, out any) string { return fmt.Sprintf("%T %[1]v → %T %[2]v", in, out) },
	}
}

// TestLedgerFindsFaults: the checker accepts a history if and only if an order of its operations
// explains it.
func TestLedgerFindsFaults(t *testing.T) {
	t.Parallel()
	const never = math.MaxInt64
	type op = porcupine.Operation
	for name, c := range map[string]struct {
		model porcupine.Model
		ops   []op
		want  bool
	}{
		"a value read after it was replaced": {retainedValue(), []op{
			{Input: retaining("1"), Output: granted{}, Call: 1, Return: 2},
			{Input: retaining("2"), Output: granted{}, Call: 3, Return: 4},
			{Input: reading{}, Output: value("1"), Call: 5, Return: 6},
		}, false},
		"a value read while it is replaced": {retainedValue(), []op{
			{Input: retaining("1"), Output: granted{}, Call: 1, Return: 2},
			{Input: retaining("2"), Output: granted{}, Call: 3, Return: 6},
			{Input: reading{}, Output: value("1"), Call: 4, Return: 5},
		}, true},
		"a write without an answer shows late": {retainedValue(), []op{
			{Input: retaining("1"), Call: 1, Return: never},
			{Input: reading{}, Output: value(""), Call: 2, Return: 3},
			{Input: reading{}, Output: value("1"), Call: 4, Return: 5},
		}, true},
		"and goes again": {retainedValue(), []op{
			{Input: retaining("1"), Call: 1, Return: never},
			{Input: reading{}, Output: value("1"), Call: 2, Return: 3},
			{Input: reading{}, Output: value(""), Call: 4, Return: 5},
		}, false},
		"two connections own a session": {registration(), []op{
			{Input: connecting{conn: 1, durable: true}, Output: present(false), Call: 1, Return: 2},
			{Input: connecting{conn: 2, durable: true}, Output: present(true), Call: 3, Return: 4},
			{Input: subscribing{conn: 1, filter: "a"}, Output: granted{}, Call: 5, Return: 6},
		}, false},
		"a takeover without CONNACK": {registration(), []op{
			{Input: connecting{conn: 1, durable: true}, Output: present(false), Call: 1, Return: 2},
			{Input: connecting{conn: 2, durable: true}, Call: 3, Return: never},
			{Input: subscribing{conn: 1, filter: "a"}, Output: granted{}, Call: 5, Return: 6},
			{Input: connecting{conn: 3, durable: true}, Output: present(true), Call: 7, Return: 8},
			{Input: unsubscribing{conn: 3, filter: "a"}, Output: existed(true), Call: 9, Return: 10},
		}, true},
		"a subscription is lost": {registration(), []op{
			{Input: connecting{conn: 1, durable: true}, Output: present(false), Call: 1, Return: 2},
			{Input: subscribing{conn: 1, filter: "a"}, Output: granted{}, Call: 3, Return: 4},
			{Input: connecting{conn: 2, durable: true}, Output: present(true), Call: 5, Return: 6},
			{Input: unsubscribing{conn: 2, filter: "a"}, Output: existed(false), Call: 7, Return: 8},
		}, false},
		"a new session ends with the refusal of its client": {registration(), []op{
			{Input: connecting{conn: 1, durable: true}, Output: present(false), Call: 1, Return: 2},
			{Input: connecting{conn: 2, clean: true, durable: true}, Call: 3, Return: never},
			{Input: connecting{conn: 3, durable: true}, Output: present(false), Call: 4, Return: 5},
		}, true},
		"an existing one ends with it": {registration(), []op{
			{Input: connecting{conn: 1, durable: true}, Output: present(false), Call: 1, Return: 2},
			{Input: connecting{conn: 2, durable: true}, Call: 3, Return: never},
			{Input: connecting{conn: 3, durable: true}, Output: present(false), Call: 4, Return: 5},
		}, false},
		"a session is lost": {registration(), []op{
			{Input: connecting{conn: 1, durable: true}, Output: present(false), Call: 1, Return: 2},
			{Input: connecting{conn: 2, durable: true}, Output: present(false), Call: 3, Return: 4},
		}, false},
	} {
		if got := porcupine.CheckOperations(c.model, c.ops); got != c.want {
			t.Errorf("%s: linearizable is %v", name, got)
		}
	}
}
