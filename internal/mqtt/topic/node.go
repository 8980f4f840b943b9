package topic

import (
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/smallmap"
)

// make returns the place of filter's entry, creating the nodes on the way. Levels
// get nodes only as far as another filter has them in common.
func (n *node[K, V]) make(filter string) **entry[K, V] {
	for {
		level, rest, more := strings.Cut(filter, "/")
		if level == "#" {
			return &n.forked().hash
		}
		next := n.child(level)
		if next == nil {
			next = n.add(level)
			if more {
				next.tail = len(rest) + 1
			}
			return &next.here
		}
		if next.tail > 0 && more && next.rest() == rest {
			return &next.here
		}
		next.spread()
		if !more {
			return &next.here
		}
		n, filter = next, rest
	}
}

// forked returns the fork of n, which something is about to be put into.
func (n *node[K, V]) forked() *fork[K, V] {
	if n.fork == nil {
		n.fork = &fork[K, V]{}
	}
	return n.fork
}

// add makes the node for a level that has none.
func (n *node[K, V]) add(level string) *node[K, V] {
	next := &node[K, V]{}
	if f := n.forked(); level == "+" {
		f.plus = next
	} else {
		f.kids.add(level, next)
	}
	return next
}

// rest returns the part behind n of the only filter there.
func (n *node[K, V]) rest() string { return n.here.filter[len(n.here.filter)-n.tail+1:] }

// spread moves the filter that is alone at n one level down, for another to
// come this way.
func (n *node[K, V]) spread() {
	if n.tail == 0 {
		return
	}
	e, filter := n.here, n.rest()
	n.here, n.tail = nil, 0
	*n.make(filter) = e
}

// child returns the node for one level of a filter, nil if there is none.
func (n *node[K, V]) child(level string) *node[K, V] {
	switch {
	case n.fork == nil:
		return nil
	case level == "+":
		return n.fork.plus
	}
	return n.fork.kids.get(level)
}

// lookup returns filter's entry, nil if there is none.
func (n *node[K, V]) lookup(filter string) *entry[K, V] {
	for {
		level, rest, more := strings.Cut(filter, "/")
		if level == "#" {
			if n.fork == nil {
				return nil
			}
			return n.fork.hash
		}
		n = n.child(level)
		switch {
		case n == nil:
			return nil
		case n.tail > 0 && (!more || n.rest() != rest):
			return nil
		case n.tail > 0 || !more:
			return n.here
		}
		filter = rest
	}
}

// prune removes filter's entry, which must be there, and the branch that only
// it needed: the branch hangs on the last node of the path that has something
// else, so one walk down finds where to cut.
func (n *node[K, V]) prune(filter string) {
	var (
		from  = n
		level = firstLevel(filter)
	)
	for {
		l, rest, more := strings.Cut(filter, "/")
		if l == "#" {
			n.cut(l)
			break
		}
		if n.degree() > 1 {
			from, level = n, l
		}
		n = n.child(l)
		if !more || n.tail > 0 {
			n.here, n.tail = nil, 0
			break
		}
		filter = rest
	}
	if n.degree() == 0 && n != from {
		from.cut(level)
	}
}

// cut removes the branch of a level.
func (n *node[K, V]) cut(level string) {
	switch level {
	case "+":
		n.fork.plus = nil
	case "#":
		n.fork.hash = nil
	default:
		n.fork.kids.remove(level)
	}
	if n.fork.degree() == 0 {
		n.fork = nil
	}
}

// degree counts the reasons for keeping a node.
func (n *node[K, V]) degree() int {
	d := 0
	if n.fork != nil {
		d = n.fork.degree()
	}
	if n.here != nil {
		d++
	}
	return d
}

func (f *fork[K, V]) degree() int {
	d := f.kids.len()
	if f.plus != nil {
		d++
	}
	if f.hash != nil {
		d++
	}
	return d
}

// match emits all filters below n that match name, of which more says whether
// a level (possibly empty) is left.
func (n *node[K, V]) match(name string, more bool, fn func(k K, v V)) {
	for {
		if n.tail > 0 {
			if matchRest(n.rest(), name, more) {
				n.here.emit(fn)
			}
			return
		}
		f := n.fork
		if f != nil {
			// "a/#" matches "a" too, so it is emitted whether or not a level
			// follows [MQTT-4.7.1-2].
			f.hash.emit(fn)
		}
		if !more {
			n.here.emit(fn)
			return
		}
		if f == nil {
			return
		}
		var level string
		level, name, more = strings.Cut(name, "/")
		next := f.kids.get(level)
		if f.plus != nil {
			if next == nil {
				next = f.plus
			} else {
				f.plus.match(name, more, fn)
			}
		}
		if next == nil {
			return
		}
		n = next
	}
}

// each calls fn for the entries of n and below until it returns false.
func (n *node[K, V]) each(fn func(filter string, k K, v V) bool) bool {
	if !n.here.each(fn) {
		return false
	}
	f := n.fork
	if f == nil {
		return true
	}
	if !f.hash.each(fn) || f.plus != nil && !f.plus.each(fn) {
		return false
	}
	return f.kids.each(func(_ string, c *node[K, V]) bool { return c.each(fn) })
}

func (e *entry[K, V]) each(fn func(filter string, k K, v V) bool) bool {
	if e == nil {
		return true
	}
	for k, v := range e.All() {
		if !fn(e.filter, k, v) {
			return false
		}
	}
	return true
}

// entry is one filter with its set of (K, V).
type entry[K comparable, V any] struct {
	filter string
	smallmap.Map[K, V]
}

// emit calls fn for every k; a nil entry has none.
func (e *entry[K, V]) emit(fn func(k K, v V)) {
	if e != nil {
		e.Each(fn)
	}
}

// get returns the value of k; a nil entry has none.
func (e *entry[K, V]) get(k K) (v V, ok bool) {
	if e == nil {
		return v, false
	}
	return e.Get(k)
}

// Between these sizes a node's children change from a slice, which is
// compact, to a map, which is fast, and back.
const (
	kidsGrow   = 12
	kidsShrink = 6
)

// kids are the children of one node by level. Most nodes of a topic tree have
// one child or few, so a map each would cost more than the topics.
type kids[N any] struct {
	few  []kid[N]
	many map[string]*N
}

type kid[N any] struct {
	level string
	node  *N
}

func (c *kids[N]) get(level string) *N {
	if c.many != nil {
		return c.many[level]
	}
	for i := range c.few {
		if c.few[i].level == level {
			return c.few[i].node
		}
	}
	return nil
}

func (c *kids[N]) len() int { return len(c.few) + len(c.many) }

// add stores n under level, which must be absent. It keeps a copy of level, so
// that a node does not hold on to the whole filter that made it.
func (c *kids[N]) add(level string, n *N) {
	level = strings.Clone(level)
	if c.many == nil && len(c.few) < kidsGrow {
		c.few = append(c.few, kid[N]{level, n})
		return
	}
	if c.many == nil {
		c.many = make(map[string]*N, 2*kidsGrow)
		for _, k := range c.few {
			c.many[k.level] = k.node
		}
		c.few = nil
	}
	c.many[level] = n
}

func (c *kids[N]) remove(level string) {
	if c.many == nil {
		for i := range c.few {
			if c.few[i].level == level {
				last := len(c.few) - 1
				c.few[i] = c.few[last]
				c.few[last] = kid[N]{}
				c.few = c.few[:last]
				break
			}
		}
		if len(c.few) == 0 {
			c.few = nil
		}
		return
	}
	delete(c.many, level)
	if len(c.many) > kidsShrink {
		return
	}
	c.few = make([]kid[N], 0, kidsGrow)
	for l, n := range c.many {
		c.few = append(c.few, kid[N]{l, n})
	}
	c.many = nil
}

// each calls fn for every child until it returns false.
func (c *kids[N]) each(fn func(level string, n *N) bool) bool {
	for i := range c.few {
		if !fn(c.few[i].level, c.few[i].node) {
			return false
		}
	}
	for l, n := range c.many {
		if !fn(l, n) {
			return false
		}
	}
	return true
}
