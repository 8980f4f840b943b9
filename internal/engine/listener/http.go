package listener

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Bounds of a request of ws, wss, http and https where none are configured.
const (
	defaultRequestLine = 8000
	defaultHeaderValue = 16 << 10 // browsers send all cookies of a domain in one value
	// headerRoom is for headers beside the longest one.
	headerRoom = 16 << 10
)

// Bounds in time of http and https.
const (
	requestTimeout = 30 * time.Second
	idleTimeout    = time.Minute
)

// newServer returns the HTTP side of a ws, wss, http or https listener.
func (e *entry) newServer() *http.Server {
	protocols := &http.Protocols{}
	protocols.SetHTTP1(true) // an upgrade exists in HTTP/1.1 only
	srv := &http.Server{
		Protocols:         protocols,
		ReadHeaderTimeout: e.cfg.HandshakeTimeout, ReadTimeout: requestTimeout, WriteTimeout: requestTimeout, IdleTimeout: idleTimeout,
		ErrorLog:    slog.NewLogLogger(serverLog{e.log.Handler(), e}, slog.LevelInfo),
		ConnState:   e.reportFailedTransport,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
	}
	handler := e.handler
	if e.cfg.Type.web() {
		handler = http.HandlerFunc(e.upgrade)
		srv.ReadTimeout = e.cfg.HandshakeTimeout
		srv.WriteTimeout = e.cfg.HandshakeTimeout
		srv.IdleTimeout = e.cfg.HandshakeTimeout
		srv.ConnState = e.connState
	}
	e.limit(srv, handler)
	if e.cfg.Type == HTTPS {
		srv.Handler = e.refuseRevoked(srv.Handler)
	}
	return srv
}

// reportFailedTransport is the ConnState hook of http and https.
func (e *entry) reportFailedTransport(c net.Conn, s http.ConnState) {
	if s != http.StateClosed {
		return
	}
	err := e.findTransportError(c)
	if w := webConnOf(c); w != nil && (errors.Is(w.refusal, errNotWeb) || errors.Is(w.refusal, errTLSToWeb)) {
		err = w.refusal
	}
	if err != nil {
		e.reportRejection(c.RemoteAddr(), err)
	}
}

// limit bounds requests: net/http knows one bound for all headers together, so
// the request line and each value are looked at once they are read.
func (e *entry) limit(srv *http.Server, next http.Handler) {
	line, value := e.cfg.MaxRequestLine, e.cfg.MaxHeaderValue
	if line == 0 {
		line = defaultRequestLine
	}
	if value == 0 {
		value = defaultHeaderValue
	}
	srv.MaxHeaderBytes = line + value + headerRoom
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := tooLong(r, line, value)
		if status == 0 {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close")
		text := fmt.Sprintf("a header value is longer than %d bytes (max_header_value_length of the listener)", value)
		if status == http.StatusRequestURITooLong {
			text = fmt.Sprintf("the request line is longer than %d bytes (max_request_line_length of the listener)", line)
		}
		noteRefusal(r, errors.New(text))
		if h, ok := next.(errorWriter); ok {
			h.WriteError(w, r, status, text)
		} else {
			http.Error(w, text, status)
		}
	})
}

// errorWriter is a handler that has its own format for errors.
type errorWriter interface {
	WriteError(w http.ResponseWriter, r *http.Request, status int, text string)
}

// tooLong returns the status for a request beyond its bounds, else 0.
func tooLong(r *http.Request, line, value int) int {
	if len(r.Method)+len(r.RequestURI)+len(r.Proto)+len("  ") > line {
		return http.StatusRequestURITooLong
	}
	for _, values := range r.Header {
		for _, v := range values {
			if len(v) > value {
				return http.StatusRequestHeaderFieldsTooLarge
			}
		}
	}
	return 0
}
