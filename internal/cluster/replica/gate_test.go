package replica

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

const testTimeout = 2 * time.Second

// loanTest is a closed gate whose stream has lent its connection. The stream has no goroutine, so only the committer can use it.
type loanTest struct {
	*gate
	stream  *stream
	holder  net.Conn // has no buffer
	reclaim func() error
}

func runLoanTest(t *testing.T, test func(loanTest)) {
	synctest.Test(t, func(*testing.T) {
		p := &Primary{gate: gate{wake: func() {}, timeout: testTimeout}}
		s := &stream{primary: p, appended: make(chan struct{}, 1), lent: make(chan *loan, 1), log: changeLog{
			maxBytes: func() int64 { return maxMemoryBytes }, start: mark{1, 10}, isKeeping: true,
		}}
		p.gate.stream = s
		primary, holder := net.Pipe()
		defer holder.Close()
		test(loanTest{&p.gate, s, holder, s.lend(newFrameSender(primary))})
	})
}

func TestCommitterSendsACommitAndReadsTheAnswer(t *testing.T) {
	runLoanTest(t, func(l loanTest) {
		r := new(recorder)
		go serveFrames(l.holder, r, restorer{})
		l.Append(commitAt(2, 100))
		if err := l.Await(20, func() { panic("stalled") }); err != nil || len(r.requests) != 1 || len(l.stream.appended) != 0 {
			t.Errorf("error %v after %d requests and %d signals for the stream", err, len(r.requests), len(l.stream.appended))
		}
		if !l.stream.log.hasAtMost(0) {
			t.Error("the log keeps the commit")
		}
	})
}

func TestCommitterLeavesOtherCommitsToTheStream(t *testing.T) {
	for name, appendCommit := range map[string]func(loanTest){
		"large commit": func(l loanTest) { l.Append(commitAt(2, maxLoanBytes+1)) },
		"open gate": func(l loanTest) {
			l.open()
			l.Append(commitAt(2, 100))
		},
	} {
		runLoanTest(t, func(l loanTest) {
			began := time.Now()
			appendCommit(l)
			if err := l.reclaim(); err != nil || time.Since(began) != 0 || len(l.stream.appended) != 1 {
				t.Errorf("%s: error %v after %v, and %d signals for the stream", name, err, time.Since(began), len(l.stream.appended))
			}
		})
	}
}

func TestSilentHolderIsLateAfterTheTimeout(t *testing.T) {
	for _, isReading := range []bool{false, true} {
		runLoanTest(t, func(l loanTest) {
			if isReading {
				go io.Copy(io.Discard, l.holder)
			}
			began, wasLate := time.Now(), false
			l.Append(commitAt(2, 100))
			err := l.Await(20, func() {
				wasLate = l.state().isLate
				l.open()
			})
			if err != nil || !wasLate || time.Since(began) != testTimeout {
				t.Errorf("reading %v: error %v after %v, late %v", isReading, err, time.Since(began), wasLate)
			}
			if err := l.reclaim(); !errors.Is(err, os.ErrDeadlineExceeded) || l.state().accepted != 0 {
				t.Errorf("reading %v: the stream gets %v, and position %d is accepted", isReading, err, l.state().accepted)
			}
		})
	}
}

func TestOpeningGateInterruptsTheReadAndKeepsTheAnswer(t *testing.T) {
	runLoanTest(t, func(l loanTest) {
		go io.Copy(io.Discard, l.holder)
		time.AfterFunc(testTimeout/4, l.open)
		began := time.Now()
		l.Append(commitAt(2, 100))
		if err := l.Await(20, func() { panic("stalled") }); err != nil || time.Since(began) != testTimeout/4 {
			t.Errorf("error %v after %v", err, time.Since(began))
		}
		go l.holder.Write([]byte{answerStored})
		if err := l.reclaim(); err != nil || l.state().accepted != 20 || len(l.stream.appended) != 1 {
			t.Errorf("error %v at position %d, and %d signals for the stream", err, l.state().accepted, len(l.stream.appended))
		}
	})
}
