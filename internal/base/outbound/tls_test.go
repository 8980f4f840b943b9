package outbound

import (
	"cmp"
	"crypto/tls"
	"net"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestConfig(t *testing.T) {
	root := certtest.NewCA()
	middle := root.NewIntermediate("middle")
	server := middle.Issue("localhost").TLS(middle, root)
	rootFile, other := root.File(t), certtest.NewCA().File(t)
	certFile, keyFile := root.Issue("client").Files(t)
	for name, c := range map[string]struct {
		o   TLS
		err bool
	}{
		"trusted":                   {TLS{CAFile: rootFile}, false},
		"trusted by a directory":    {TLS{CAPath: filepath.Dir(rootFile)}, false}, // with its key
		"authority unknown":         {TLS{CAFile: other}, true},
		"authority of the system":   {TLS{}, true},
		"unchecked":                 {TLS{Insecure: true}, false},
		"another name":              {TLS{CAFile: rootFile, ServerName: "elsewhere"}, true},
		"chain as long as allowed":  {TLS{CAFile: rootFile, LimitChain: true, MaxIntermediates: 1}, false},
		"chain too long":            {TLS{CAFile: rootFile, LimitChain: true}, true},
		"certificate without a key": {TLS{CAFile: rootFile, CertFile: certFile}, true},
		"version":                   {TLS{CAFile: rootFile, MinVersion: tls.VersionTLS13}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c.o.CertFile = cmp.Or(c.o.CertFile, certFile)
			if c.o.CertFile == certFile && name != "certificate without a key" {
				c.o.KeyFile = keyFile
			}
			conf, err := c.o.Config()
			if err == nil {
				err = handshake(t, conf, &tls.Config{
					Certificates: []tls.Certificate{server}, MaxVersion: tls.VersionTLS12, ClientAuth: tls.RequireAnyClientCert,
				})
			}
			if (err != nil) != c.err {
				t.Errorf("%v", err)
			}
		})
	}
}

func handshake(t *testing.T, client, server *tls.Config) error {
	t.Helper()
	a, b := net.Pipe()
	defer a.Close()
	go func() {
		defer b.Close()
		_ = tls.Server(b, server).Handshake() // the client has the other half of the error
	}()
	c := client.Clone()
	if c.ServerName == "" {
		c.ServerName = "localhost"
	}
	return tls.Client(a, c).Handshake()
}
