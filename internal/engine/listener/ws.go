package listener

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/coder/websocket"
	"github.com/pires/go-proxyproto"
)

// subprotocols that a client may offer [MQTT-6.0.0-3]: the registered one [MQTT-6.0.0-4] and that
// of MQTT 3.1.
var subprotocols = []string{"mqtt", "mqttv3.1"}

// connKey finds the connection in the context of its request.
type connKey struct{}

var (
	errNotHTTP     = errors.New("the client did not send a WebSocket handshake")
	errMethod      = errors.New("a WebSocket handshake must use the GET method")
	errSubprotocol = errors.New("the WebSocket subprotocol must be mqtt")
	errUnknownConn = errors.New("the WebSocket request does not belong to a known connection")
	errUntrusted   = errors.New("the request is not from a trusted proxy (proxy_xff_trusted_intermediate)")
	errNoHeaderCN  = errors.New("the proxy did not send the header with the user name (proxy_xff_cn_header)")
)

// connState counts connections that end without having been upgraded.
func (e *entry) connState(c net.Conn, s http.ConnState) {
	w := webConnOf(c)
	if w == nil {
		return
	}
	switch s {
	case http.StateActive:
		w.refusal = errNotHTTP // until a handler says something else
	case http.StateClosed:
		if w.end != nil { // it has been counted
			e.reportRejection(c.RemoteAddr(), errNoRoom)
			return
		}
		e.reject(c.RemoteAddr(), cmp.Or(w.refusal, e.findTransportError(c), errHungUp))
	default:
	}
}

// connOf returns the connection of a request, or nil.
func connOf(r *http.Request) net.Conn {
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	return c
}

// noteRefusal records for connState why a request was not upgraded.
func noteRefusal(r *http.Request, err error) {
	if c := webConnOf(connOf(r)); c != nil {
		c.refusal = err
	}
}

// webConnOf returns the connection of net/http inside a wrapper.
func webConnOf(c net.Conn) *webConn {
	for {
		switch v := c.(type) {
		case *webConn:
			return v
		case *proxyproto.Conn:
			c = v.Raw()
		case interface{ NetConn() net.Conn }:
			c = v.NetConn()
		default:
			return nil
		}
	}
}

// upgrade makes a WebSocket of the request and has it served.
func (e *entry) upgrade(w http.ResponseWriter, r *http.Request) {
	conn := connOf(r)
	w.Header().Set("Connection", "close") // unless it is upgraded
	info, status, err := e.webInfo(r, conn)
	if err != nil {
		noteRefusal(r, err)
		http.Error(w, err.Error(), status)
		return
	}
	taker := &connTaker{ResponseWriter: w}
	ws, err := websocket.Accept(taker, r, &websocket.AcceptOptions{
		Subprotocols: subprotocols,
		// Pages of any origin may connect, as to VerneMQ: MQTT authenticates by
		// itself and no cookie is involved.
		InsecureSkipVerify: true,
		CompressionMode:    websocket.CompressionDisabled,
	})
	if err != nil {
		noteRefusal(r, err) // answered by Accept
		return
	}
	_ = ws.CloseNow()                                             // it has only the stand-in of connTaker
	go e.serveWebSocket(newWSConn(conn, taker.early, info), info) // the request, its buffers and the stack of net/http can then be freed
}

func (e *entry) serveWebSocket(c net.Conn, info *Info) {
	if webConnOf(c).end != nil {
		e.refuseKnown(c, info)
		c.Close()
		return
	}
	e.serve(c, info, func() { c.Close() })
}

// connTaker lets the WebSocket library make the handshake, and keeps the connection from it.
type connTaker struct {
	http.ResponseWriter
	// early has the bytes that net/http has read beyond the request.
	early []byte
}

// Hijack implements http.Hijacker. It sends the response, and returns a stand-in for the connection.
func (t *connTaker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	_, buffers, err := http.NewResponseController(t.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	if early, _ := buffers.Peek(buffers.Reader.Buffered()); len(early) > 0 {
		t.early = bytes.Clone(early)
	}
	standIn, _ := net.Pipe()
	return standIn, buffers, nil
}

// webInfo returns the client of a request, or the status for a request that must not be upgraded.
func (e *entry) webInfo(r *http.Request, conn net.Conn) (info *Info, status int, err error) {
	info = &Info{Config: &e.cfg}
	switch {
	case conn == nil:
		return nil, http.StatusInternalServerError, errUnknownConn
	case !e.servesPath(r.URL.Path):
		return nil, http.StatusNotFound, fmt.Errorf("the path %.64q is not in websocket_paths of the listener", r.URL.Path)
	case r.Method != http.MethodGet:
		return nil, http.StatusMethodNotAllowed, errMethod
	case !offers(r, subprotocols):
		return nil, http.StatusBadRequest, errSubprotocol
	}
	inner := conn
	if tc, ok := inner.(*tls.Conn); ok {
		state := tc.ConnectionState()
		if err := e.identify(&state, info); err != nil {
			return nil, http.StatusForbidden, err
		}
		inner = pacedConnOf(tc).Conn
	}
	if pc, ok := inner.(*proxyproto.Conn); ok {
		if err := e.proxied(pc, info); err != nil {
			return nil, http.StatusForbidden, err
		}
	}
	info.Peer, info.Local = addrPort(conn.RemoteAddr()), addrPort(conn.LocalAddr())
	if e.cfg.Forwarded != nil {
		if err := e.cfg.Forwarded.apply(r, info); err != nil {
			return nil, http.StatusForbidden, err
		}
	}
	return info, 0, nil
}

// servesPath reports whether a path is one of the listener's, with or without a slash at the end.
func (e *entry) servesPath(path string) bool {
	paths := e.cfg.WebSocketPaths
	if len(paths) == 0 {
		paths = []string{"/mqtt", "/"} // as in VerneMQ, and for clients that send none
	}
	return slices.ContainsFunc(paths, func(p string) bool { return strings.TrimSuffix(p, "/") == strings.TrimSuffix(path, "/") })
}

// offers reports whether the client offers one of the subprotocols.
func offers(r *http.Request, wanted []string) bool {
	for _, line := range r.Header.Values("Sec-WebSocket-Protocol") {
		for p := range strings.SplitSeq(line, ",") {
			if slices.ContainsFunc(wanted, func(w string) bool { return strings.EqualFold(strings.TrimSpace(p), w) }) {
				return true
			}
		}
	}
	return false
}

// apply reads the client's address from X-Forwarded-For, and its name if that is configured. It
// refuses requests that do not come from a trusted proxy. Each proxy appends to the header, so the
// client is the last address that is not a trusted proxy's. Earlier ones may be forged.
func (f *Forwarded) apply(r *http.Request, info *Info) error {
	if !f.trusts(info.Peer.Addr()) {
		return errUntrusted
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		peer, ok := parseHop(hop)
		if !ok {
			break
		}
		info.Peer = peer
		if !f.trusts(peer.Addr()) {
			break
		}
	}
	if f.UseCN {
		info.Identity = r.Header.Get(f.CNHeader)
		if info.Identity == "" {
			return errNoHeaderCN
		}
	}
	return nil
}

// parseHop reads one address of X-Forwarded-For. Some proxies write the port
// too, and IPv6 addresses in brackets. Without a port it is 0.
func parseHop(hop string) (netip.AddrPort, bool) {
	hop = strings.TrimSpace(hop)
	ap, err := netip.ParseAddrPort(hop)
	if err != nil {
		if inner, ok := strings.CutPrefix(hop, "["); ok && strings.HasSuffix(inner, "]") {
			hop = strings.TrimSuffix(inner, "]")
		}
		addr, err := netip.ParseAddr(hop)
		if err != nil {
			return netip.AddrPort{}, false
		}
		ap = netip.AddrPortFrom(addr, 0)
	}
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port()), true
}

// trusts reports whether an address is a proxy's.
func (f *Forwarded) trusts(a netip.Addr) bool {
	return slices.ContainsFunc(f.Trusted, func(p netip.Prefix) bool { return p.Contains(a) })
}
