package broker

import (
	"context"
	"errors"
	"net"

	"golang.org/x/sys/windows/svc/eventlog"

	"github.com/mqadmin/mqadmin/internal/broker/daemon"
)

// dialLocalSyslog writes to the event log, the equivalent of syslog on Windows.
func dialLocalSyslog(context.Context) (net.Conn, error) {
	log, err := eventlog.Open(daemon.ServiceName)
	if err != nil {
		return nil, err
	}
	here, there := net.Pipe()
	_ = there.Close() // events go one way only
	return events{here, log}, nil
}

// events is a connection that makes an event of each message.
type events struct {
	net.Conn
	log *eventlog.Log
}

func (e events) Write(b []byte) (int, error) {
	severity, text := splitSyslog(string(b))
	var err error
	switch {
	case severity <= severityError:
		err = e.log.Error(1, text)
	case severity == severityWarning:
		err = e.log.Warning(1, text)
	default:
		err = e.log.Info(1, text)
	}
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

func (e events) Close() error { return errors.Join(e.Conn.Close(), e.log.Close()) }
