package kafkatest

import (
	"net"
	"sync"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// Server is the listener of one Kafka server. Its port can close and open again, which kfake does not notice.
type Server struct {
	address  net.Addr
	accepted chan net.Conn
	closed   chan struct{}
	close    func()
	serving  sync.WaitGroup

	mu sync.Mutex // guards the fields below
	// port is nil while the server is stopped.
	port  net.Listener
	conns []net.Conn
}

func newServer() (*Server, error) {
	address, err := machine.FreeAddress()
	if err != nil {
		return nil, err
	}
	s := &Server{accepted: make(chan net.Conn), closed: make(chan struct{})}
	s.close = sync.OnceFunc(func() { close(s.closed) })
	if s.address, err = net.ResolveTCPAddr("tcp", address); err != nil {
		return nil, err
	}
	return s, s.Resume()
}

// Resume opens the port of a server that is stopped.
func (s *Server) Resume() error {
	port, err := net.Listen("tcp", s.address.String())
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.port = port
	s.serving.Go(func() { s.acceptConnections(port) })
	return nil
}

func (s *Server) acceptConnections(port net.Listener) {
	for {
		conn, err := port.Accept()
		if err != nil {
			return
		}
		s.mu.Lock()
		s.conns = append(s.conns, conn)
		s.mu.Unlock()
		select {
		case s.accepted <- conn:
		case <-s.closed:
		}
	}
}

// Stop closes the port and all connections, as a crash does.
func (s *Server) Stop() {
	s.mu.Lock()
	if s.port != nil {
		s.port.Close()
		s.port = nil
	}
	s.mu.Unlock()
	s.serving.Wait()

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		conn.Close()
	}
	s.conns = nil
}

// Accept implements net.Listener.
func (s *Server) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener.
func (s *Server) Addr() net.Addr { return s.address }

// Close implements net.Listener.
func (s *Server) Close() error {
	s.close()
	s.Stop()
	return nil
}
