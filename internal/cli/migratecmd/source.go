package migratecmd

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Environment variables with the credentials for VerneMQ.
const (
	usernameEnv = "VERNEMQ_USERNAME"
	passwordEnv = "VERNEMQ_PASSWORD"
	apiKeyEnv   = "VERNEMQ_API_KEY"
)

// dialTimeout limits the time to connect to VerneMQ.
const dialTimeout = 10 * time.Second

// source is the old broker.
type source struct {
	o                          *options
	listener                   string // the one of vernemq= to which MQTT connections go
	dial                       func(ctx context.Context, network, address string) (net.Conn, error)
	tls                        *tls.Config
	username, password, apiKey string
}

func newSource(f *command.Factory, o *options) (*source, error) {
	s := &source{
		o: o, listener: o.listListeners()[0], dial: f.Reach, tls: &tls.Config{MinVersion: tls.VersionTLS12},
		username: f.Getenv(usernameEnv), password: f.Getenv(passwordEnv), apiKey: f.Getenv(apiKeyEnv),
	}
	if s.dial == nil {
		s.dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	if o.credentials != "" {
		if err := s.readCredentials(o.credentials); err != nil {
			return nil, command.Usage("--credentials: %v", err)
		}
	}
	if o.ca != "" {
		pool, err := readPool(o.ca)
		if err != nil {
			return nil, command.Usage("--vernemq-cacert: %v", err)
		}
		s.tls.RootCAs = pool
	}
	return s, nil
}

// withListener returns the same broker, reached through another listener.
func (s *source) withListener(listener string) *source {
	other := *s
	other.listener = listener
	return &other
}

func readPool(path string) (*x509.CertPool, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool, err := textfile.Pool(data)
	if err != nil {
		return nil, fmt.Errorf("%s contains no usable certificate: %w", path, err)
	}
	return pool, nil
}

// readCredentials takes lines of the form name = value. Errors do not repeat a line, which
// may be a secret.
func (s *source) readCredentials(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(bytes.NewReader(textfile.Decode(data)))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		name = strings.ReplaceAll(strings.ToLower(strings.TrimSpace(name)), "_", "-")
		into := map[string]*string{"username": &s.username, "password": &s.password, "api-key": &s.apiKey}[name]
		if !ok || into == nil {
			return fmt.Errorf("%s:%d: expected a line of the form name = value, where name is username, password or api-key", path, n)
		}
		*into = strings.TrimSpace(value)
	}
	return lines.Err()
}

// name returns the name of the old broker, for messages.
func (s *source) name() string {
	if s.o.from == fromMosquitto {
		return "mosquitto"
	}
	return "VerneMQ"
}

// A connection on another node makes VerneMQ move the queue. That move drops each pending PUBREL, and all the rest of the queue
// if one step has nothing else. So a queue is read only through a listener of its own node.

// probesPerListener is enough to notice a load balancer that takes the nodes in turn.
const probesPerListener = 3

// nodeListeners has a listener for each node of VerneMQ that the command can reach.
type nodeListeners map[string]*source

// findListeners logs in at each listener, and asks the API where that connection is. The address would not show that, because it
// may be a tunnel.
func (s *source) findListeners(ctx context.Context) (nodeListeners, error) {
	found := nodeListeners{}
	for _, listener := range s.o.listListeners() {
		via, first := s.withListener(listener), ""
		for i := range probesPerListener {
			node, err := via.probeNode(ctx)
			if err != nil {
				return nil, err
			}
			if i > 0 && node != first {
				return nil, command.Usage("vernemq=%s leads to both %s and %s; name each node's own listener instead of a load balancer", listener, first, node)
			}
			first = node
		}
		found[first] = via
	}
	return found, nil
}

func (s *source) probeNode(ctx context.Context) (string, error) {
	c, err := s.connect(ctx, func(*packet.Publish) {})
	if err != nil {
		return "", err
	}
	defer c.disconnect()
	var own *sessionRow
	err = table(ctx, s, "session/show", []string{"node", "mountpoint", "is_online", "client_id=" + c.clientID}, func(r *sessionRow) {
		if r.Online == "true" {
			own = r
		}
	})
	switch {
	case err != nil:
		return "", err
	case own == nil:
		return "", command.Usage("the API at %s does not list a connection to %s; api= and vernemq= must belong to the same cluster", s.o.api, s.listener)
	case string(own.Mountpoint) != s.o.mountpoint:
		return "", command.Usage("vernemq=%s has the mountpoint %q; pass it with --mountpoint, or name another listener", s.listener, own.Mountpoint)
	}
	return string(own.Node), nil
}

// chooseListener returns the listener for a queue that has messages.
func (l nodeListeners) chooseListener(queue *session) (*source, error) {
	if len(queue.nodes) > 1 {
		return nil, fmt.Errorf("both %s have a part of the queue; repeat the command when VerneMQ has merged them", strings.Join(queue.nodes, " and "))
	}
	via := l[queue.nodes[0]]
	if via == nil {
		return nil, fmt.Errorf("the queue is on %s; add a listener of that node to vernemq=, after a comma", queue.nodes[0])
	}
	return via, nil
}

var errOnline = errors.New("the client is connected to VerneMQ; disconnect it first")

// queueLengths asks VerneMQ about its queues. VerneMQ visits all sessions even for a request about one, so concurrent callers share
// one listing.
type queueLengths struct {
	src     *source
	reading sync.Mutex // locked during a request
	latest  atomic.Pointer[listing]
}

// listing is the result of one request.
type listing struct {
	begunAt  time.Time
	took     time.Duration
	sessions sessionList
	err      error
}

// findRecent is findSince for a listing that is a few seconds old, or more if VerneMQ is slow.
func (q *queueLengths) findRecent(ctx context.Context, id message.SessionID) (*session, error) {
	maxAge := 2 * time.Second
	if l := q.latest.Load(); l != nil {
		maxAge += 2 * l.took
	}
	return q.findSince(ctx, id, time.Now().Add(-maxAge))
}

// findSince returns the state of a queue, or errOnline, from a listing that began after the given time.
func (q *queueLengths) findSince(ctx context.Context, id message.SessionID, since time.Time) (*session, error) {
	l := q.latest.Load()
	if !l.isAfter(since) {
		l = q.readListing(ctx, since)
	}
	switch s := l.sessions.byID[id]; {
	case l.err != nil:
		return nil, l.err
	case s == nil:
		return nil, errors.New("VerneMQ no longer lists the session")
	case s.isOnline:
		return nil, errOnline
	default:
		return s, nil
	}
}

func (l *listing) isAfter(t time.Time) bool { return l != nil && l.begunAt.After(t) }

func (q *queueLengths) readListing(ctx context.Context, since time.Time) *listing {
	q.reading.Lock()
	defer q.reading.Unlock()
	if l := q.latest.Load(); l.isAfter(since) {
		return l
	}
	l := &listing{begunAt: time.Now()}
	columns := []string{"client_id", "mountpoint", "node", "is_plugin", "is_online", "offline_messages", "online_messages"}
	l.err = readList(ctx, q.src, "session/show", "client_id", columns, func(r *sessionRow) {
		if r.Plugin == "true" {
			return
		}
		s, length := l.sessions.open(r.sessionID()), r.Waiting.number()+r.Unsent.number()
		s.isOnline, s.waiting = s.isOnline || r.Online == "true", s.waiting+length
		if length > 0 { // a queue has a row on two nodes while it is moving, and after a netsplit
			s.nodes = append(s.nodes, string(r.Node))
		}
	})
	l.took = time.Since(l.begunAt)
	q.latest.Store(l)
	return l
}
