package listener

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file finds the likely cause of a connection that has failed before MQTT.

// distrustAdvice follows the errors after which the client has probably rejected the listener's certificate.
const distrustAdvice = "give the client the CA of the certificate, and let it connect to a name or address that the certificate contains"

var (
	errLeftHandshake = errors.New("the client closed the connection")
	errPlainMQTT     = errors.New("the client speaks MQTT without TLS; turn TLS on in the client, or use the port of a tcp listener")
	errPlainHTTP     = errors.New("the client speaks HTTP or WebSocket without TLS; use an https:// or wss:// address")
	errNotWeb        = errors.New("the client speaks plain MQTT, but this port is for HTTP or WebSocket; use the port of a tcp listener")
	errTLSToWeb      = errors.New("the client speaks TLS, but this port has none; use an http:// or ws:// address")
)

// explainHandshake adds the likely cause to the error of a TLS handshake.
func (e *entry) explainHandshake(tc *tls.Conn, err error) error {
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(bad.UnverifiedCertificates) > 0 {
		return fmt.Errorf("TLS handshake: %s: %w", describeCertificate(bad.UnverifiedCertificates[0]), bad.Err)
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil { // Conn is set for the first record
		switch packet.DetectProtocol(record.RecordHeader[:]) {
		case packet.ProtocolMQTT:
			return errPlainMQTT
		case packet.ProtocolHTTP:
			return errPlainHTTP
		default:
		}
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("TLS handshake: the client did not finish within %v; for slow devices, raise %s.tls_handshake_timeout", e.cfg.HandshakeTimeout, e.cfg.Key)
	case errors.Is(err, errHandshakeGone):
		return err
	case isHangUp(err) && !pacedConnOf(tc).begun:
		return errHungUp
	case isHangUp(err):
		return fmt.Errorf("TLS handshake: %w, perhaps because it does not trust the broker's certificate; %s", errLeftHandshake, distrustAdvice)
	case isAlert(err, "remote error", "expired certificate"):
		return errors.New("TLS handshake: the client says that the broker's certificate has expired; run mqadmin tls check, and check the client's clock")
	case isAlert(err, "remote error", "certificate"):
		return fmt.Errorf("TLS handshake: the client rejected the broker's certificate (%w); %s", errors.Unwrap(err), distrustAdvice)
	case isAlert(err, "local error", "bad record MAC"): // OpenSSL does not encrypt its alert about a certificate in TLS 1.3
		return errors.New("TLS handshake: the client probably rejected the broker's certificate; " + distrustAdvice)
	}
	return fmt.Errorf("TLS handshake: %w", err)
}

// isAlert reports whether err is a TLS alert of one side whose name contains text. crypto/tls has no public type for alerts over TCP.
func isAlert(err error, side, text string) bool {
	alert, ok := errors.AsType[*net.OpError](err)
	return ok && alert.Op == side && strings.Contains(alert.Err.Error(), text)
}

// checkFirstByte returns an error if a client of a plain ws or http listener speaks another protocol. Without it, net/http would
// wait for the end of a line, and the client for an answer.
func (e *entry) checkFirstByte(first byte) error {
	if e.secrets != nil || e.cfg.ProxyProtocol { // those layers explain their own errors
		return nil
	}
	switch packet.DetectProtocol([]byte{first}) {
	case packet.ProtocolMQTT:
		return errNotWeb
	case packet.ProtocolTLS:
		return errTLSToWeb
	default:
		return nil
	}
}
