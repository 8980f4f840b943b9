// Package search visits every state of a small model of a protocol.
package search

import (
	"fmt"
	"slices"
	"strings"
)

// Step names a transition, and the node or message that it concerns.
type Step struct {
	Name string
	Of   int
	// IsChance marks a step that need not ever happen, such as a crash. Progress must not depend on it.
	IsChance bool
}

// Model describes a protocol whose states have the type S.
type Model[S comparable] interface {
	// Next calls visit with each successor of a state.
	Next(s S, visit func(Step, S))
	// FindFault describes the invariant that a state violates, or returns "".
	FindFault(s S) string
	// IsSettled reports whether the protocol has no work left. Such a state must be reachable from every other one.
	IsSettled(s S) bool
}

// Result is the result of Run.
type Result struct {
	States int
	// Fault is empty if all states are correct. Otherwise Trace is one of the shortest ways to it.
	Fault, Trace string
}

// NoProgress is the Fault of a state from which no settled one can be reached.
const NoProgress = "no progress"

type vertex[S any] struct {
	state    S
	parent   int32
	lastEdge int32 // index of an edge that leads here; 0 for none
}

type edge struct{ from, previous int32 }

type graph[S comparable] struct {
	model    Model[S]
	vertices []vertex[S]
	edges    []edge
}

// Run searches breadth first, until it has seen all states or has found a fault.
func Run[S comparable](m Model[S], start S) Result {
	g := graph[S]{m, []vertex[S]{{state: start}}, make([]edge, 1)}
	indexes := map[S]int32{start: 0}
	for at := int32(0); int(at) < len(g.vertices); at++ {
		if fault := m.FindFault(g.vertices[at].state); fault != "" {
			return g.report(fault, at)
		}
		m.Next(g.vertices[at].state, func(step Step, next S) {
			i, ok := indexes[next]
			if !ok {
				i = int32(len(g.vertices))
				indexes[next], g.vertices = i, append(g.vertices, vertex[S]{state: next, parent: at})
			}
			if v := &g.vertices[i]; !step.IsChance && i != at {
				g.edges = append(g.edges, edge{at, v.lastEdge})
				v.lastEdge = int32(len(g.edges) - 1)
			}
		})
	}
	if at := g.findStuck(); at >= 0 {
		return g.report(NoProgress, int32(at))
	}
	return Result{States: len(g.vertices)}
}

// findStuck follows the edges backwards from the settled states. It returns the first state that it does not reach, or -1.
func (g *graph[S]) findStuck() int {
	canSettle := make([]bool, len(g.vertices))
	var open []int32
	for i := range g.vertices {
		if canSettle[i] = g.model.IsSettled(g.vertices[i].state); canSettle[i] {
			open = append(open, int32(i))
		}
	}
	for ; len(open) > 0; open = open[1:] {
		for e := g.vertices[open[0]].lastEdge; e != 0; e = g.edges[e].previous {
			if from := g.edges[e].from; !canSettle[from] {
				canSettle[from], open = true, append(open, from)
			}
		}
	}
	return slices.Index(canSettle, false)
}

func (g *graph[S]) report(fault string, at int32) Result {
	var trace []string
	for ; at != 0; at = g.vertices[at].parent {
		var found Step
		g.model.Next(g.vertices[g.vertices[at].parent].state, func(step Step, next S) {
			if next == g.vertices[at].state {
				found = step
			}
		})
		trace = append(trace, fmt.Sprintf("%s %d", found.Name, found.Of))
	}
	slices.Reverse(trace)
	return Result{len(g.vertices), fault, strings.Join(trace, ", ")}
}
