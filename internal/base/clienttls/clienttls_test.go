package clienttls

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
		o   Options
		err bool
	}{
		"trusted":                   {Options{CAFile: rootFile}, false},
		"trusted by a directory":    {Options{CAPath: filepath.Dir(rootFile)}, false}, // with its key
		"authority unknown":         {Options{CAFile: other}, true},
		"authority of the system":   {Options{}, true},
		"unchecked":                 {Options{Insecure: true}, false},
		"another name":              {Options{CAFile: rootFile, ServerName: "elsewhere"}, true},
		"chain as long as allowed":  {Options{CAFile: rootFile, LimitChain: true, MaxIntermediates: 1}, false},
		"chain too long":            {Options{CAFile: rootFile, LimitChain: true}, true},
		"certificate without a key": {Options{CAFile: rootFile, CertFile: certFile}, true},
		"version":                   {Options{CAFile: rootFile, MinVersion: tls.VersionTLS13}, true},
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
