package kafka

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// watcher keeps the last error of a client's connections. The client itself retries after a wrong password as it does after a refused
// connection, and then reports only that it has given up.
type watcher struct {
	mu   sync.Mutex // guards the fields below
	last *failure
	// hangUps is by the id of the server.
	hangUps map[int32]hangUps
}

// hangUps counts the connections in a row that a server has accepted, and then closed when it got records.
type hangUps struct {
	count int
	// isCounted says that the present connection has been counted. All its requests fail together.
	isCounted bool
}

// refusalCount is the number of hang-ups that a lost connection or a restart of the server does not explain.
const refusalCount = 3

var (
	_ kgo.HookBrokerConnect = (*watcher)(nil)
	_ kgo.HookBrokerE2E     = (*watcher)(nil)
)

// failure is the error of one connection.
type failure struct {
	err     error
	address string
	// isSeed says that the address is from the URL, and was not announced by a server.
	isSeed bool
	// isLogin says that the server closed the connection when it got the credentials, which is how some servers refuse them.
	isLogin bool
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (w *watcher) OnBrokerConnect(server kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	w.recordFailure(server, err, false)
	w.changeHangUps(server, func(h *hangUps) {
		if h.isCounted = false; err != nil {
			h.count = 0
		}
	})
}

func (w *watcher) changeHangUps(server kgo.BrokerMetadata, change func(*hangUps)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hangUps == nil {
		w.hangUps = map[int32]hangUps{}
	}
	h := w.hangUps[server.NodeID]
	change(&h)
	w.hangUps[server.NodeID] = h
}

// isRefusingSize reports whether a server seems to close the connection because the request is too large. It has then stored none of it.
func (w *watcher) isRefusingSize() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hangUps {
		if h.count >= refusalCount {
			return true
		}
	}
	return false
}

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (w *watcher) OnBrokerE2E(server kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	if _, isFromNetwork := errors.AsType[net.Error](request.WriteErr); request.WriteErr != nil && !isFromNetwork {
		return // the request was queued behind one that failed, and only that one has the cause
	}
	err := cmp.Or(request.WriteErr, request.ReadErr)
	w.recordFailure(server, err, key == kmsg.SASLAuthenticate.Int16() && isHangUp(request.ReadErr))
	if key == kmsg.Produce.Int16() && isHangUp(err) && !isInterruption(err) {
		w.changeHangUps(server, func(h *hangUps) {
			if !h.isCounted {
				h.count, h.isCounted = h.count+1, true
			}
		})
	}
}

func (w *watcher) recordFailure(server kgo.BrokerMetadata, err error, isLogin bool) {
	if err == nil || isInterruption(err) {
		return
	}
	f := &failure{err: err, address: net.JoinHostPort(server.Host, strconv.Itoa(int(server.Port))), isSeed: server.NodeID < 0, isLogin: isLogin}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == nil || f.isRefusal() || !w.last.isRefusal() { // a server that is down must not hide a wrong password
		w.last = f
	}
}

// isInterruption reports whether the client itself has ended a connection.
func isInterruption(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) || errors.Is(err, net.ErrClosed)
}

func (f *failure) isRefusal() bool { return f.isLogin || findCode(f.err) != nil }

// readFailure returns nil if no connection has failed since the last reset.
func (w *watcher) readFailure() *failure {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

func (w *watcher) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = nil
	clear(w.hangUps)
}
