package vm

import (
	"errors"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	maxProtected = 100 // nested calls of pcall
	keptThreads  = 2   // threads that stay allocated between calls
)

// protect calls the first argument of L with the arguments from first on, and pushes true and the results. After an
// error it pushes nothing and returns the error value.
//
// When gopher-lua raises an error, it detaches the closures of all functions on the stack from their local variables,
// also those of functions that continue after pcall. The call therefore runs on a stack of its own.
func (s *State) protect(L *lua.LState, first int) (results int, raised lua.LValue) {
	thread := s.enterThread()
	defer s.leaveThread()
	thread.Push(L.CheckAny(1))
	for i := first; i <= L.GetTop(); i++ {
		thread.Push(L.Get(i))
	}
	if err := thread.PCall(thread.GetTop()-1, lua.MultRet, nil); err != nil {
		e, ok := errors.AsType[*lua.ApiError](err)
		if !ok || e.Object == nil {
			return 0, lua.LString(err.Error())
		}
		if text, ok := e.Object.(lua.LString); ok {
			return 0, lua.LString(nameNumbers(string(text)))
		}
		return 0, e.Object
	}
	L.Push(lua.LTrue)
	for i := 1; i <= thread.GetTop(); i++ {
		L.Push(thread.Get(i))
	}
	return thread.GetTop() + 1, nil
}

// enterThread makes the next stack the current one.
func (s *State) enterThread() *lua.LState {
	if s.depth == maxProtected {
		s.L.RaiseError("stack overflow: more than %d nested calls of pcall", maxProtected)
	}
	if s.depth++; s.depth == len(s.threads) {
		s.L.RemoveContext() // NewThread would derive a context from the meter
		thread, _ := s.L.NewThread()
		s.L.SetContext(&s.meter)
		thread.SetContext(&s.meter)
		s.threads = append(s.threads, thread)
	}
	s.L = s.threads[s.depth]
	return s.L
}

func (s *State) leaveThread() {
	s.L.SetTop(0)
	s.depth--
	s.L = s.threads[s.depth]
}

// releaseThreads frees the stacks of deeply nested calls.
func (s *State) releaseThreads() {
	if len(s.threads) > keptThreads {
		clear(s.threads[keptThreads:])
		s.threads = s.threads[:keptThreads]
	}
}

func (s *State) pcall(L *lua.LState) int {
	n, raised := s.protect(L, 2)
	if raised != nil {
		return push(L, lua.LFalse, raised)
	}
	return n
}

func (s *State) xpcall(L *lua.LState) int {
	handler := L.CheckFunction(2)
	n, raised := s.protect(L, 3)
	if raised == nil {
		return n
	}
	L.SetTop(0)
	push(L, handler, raised)
	if n, raised = s.protect(L, 2); n > 1 {
		raised = L.Get(-n + 1)
	} else if raised == nil {
		raised = lua.LNil
	}
	return push(L, lua.LFalse, raised)
}

// nameNumbers corrects the type that the messages of gopher-lua give for a value of value.BoxedType.
func nameNumbers(message string) string {
	return strings.ReplaceAll(strings.ReplaceAll(message, "object(channel)", "object(number)"), "expected, got channel", "expected, got number")
}
