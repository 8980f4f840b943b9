package listener

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/youmark/pkcs8"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// load reads the TLS files of a listener.
func load(c TLS, files map[string][]byte) (*tls.Config, error) {
	s, err := newSecrets("l", c, func(name string) ([]byte, error) {
		if b, ok := files[name]; ok {
			return b, nil
		}
		return nil, fs.ErrNotExist
	})
	return s.good.Load(), err
}

// Certificates and keys work in the forms of common tools, and joined in any order; unusable ones
// are named.
func TestKeyPairFiles(t *testing.T) {
	root := certtest.NewCA()
	sub := root.NewIntermediate("sub")
	server := sub.Issue("server")
	cert, key := server.PEM, server.KeyPEM
	chain := sub.PEM
	block, _ := pem.Decode(key)
	der, err := pkcs8.MarshalPrivateKey(server.Key, []byte("secret"), pkcs8.DefaultOpts)
	if err != nil {
		t.Fatal(err)
	}
	encrypted := certtest.EncodePEM("ENCRYPTED PRIVATE KEY", der)
	old, err := x509.EncryptPEMBlock(rand.Reader, "PRIVATE KEY", block.Bytes, []byte("secret"), x509.PEMCipherAES256) //nolint:staticcheck // people have such keys
	if err != nil {
		t.Fatal(err)
	}
	parameters := certtest.EncodePEM("EC PARAMETERS", []byte{6, 8, 42, 134, 72, 206, 61, 3, 1, 7})
	strange := root.Issue("other").KeyPEM
	for name, c := range map[string]struct {
		cert, key []byte
		password  string
		err       string
	}{
		"plain":                 {cert: cert, key: key},
		"PKCS #8":               {cert: cert, key: encrypted, password: "secret"},
		"older encryption":      {cert: cert, key: bytes.Join([][]byte{parameters, pem.EncodeToMemory(old)}, nil), password: "secret"},
		"wrong password":        {cert: cert, key: encrypted, password: "x", err: "l.keyfile: key: decrypting with keypasswd"},
		"no password":           {cert: cert, key: encrypted, err: "set keypasswd"},
		"byte-order mark":       {cert: append([]byte("\ufeff"), cert...), key: append([]byte("\ufeff"), key...)},
		"wrong order":           {cert: bytes.Join([][]byte{chain, cert}, nil), key: key},
		"of another key":        {cert: cert, key: strange, err: "no certificate in cert matches the private key in key"},
		"certificate as key":    {cert: cert, key: cert, err: "no PEM private key"},
		"damaged certificate":   {cert: append(bytes.Clone(cert), chain[:40]...), key: key, err: "l.certfile: cert: the PEM block that begins at line"},
		"key in the other file": {cert: append(bytes.Clone(key), cert...), key: key},
	} {
		got, err := load(TLS{CertFile: "cert", KeyFile: "key", KeyPassword: redact.Secret(c.password)}, map[string][]byte{"cert": c.cert, "key": c.key})
		switch {
		case c.err != "":
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: %v, want %s", name, err, c.err)
			}
		case err != nil:
			t.Errorf("%s: %v", name, err)
		case !bytes.Equal(got.Certificates[0].Certificate[0], server.X509.Raw):
			t.Errorf("%s: the server's certificate is not the first", name)
		}
	}
}

// A list of revocations is used whole or not at all.
func TestRevocationFiles(t *testing.T) {
	authority := certtest.NewCA()
	server, revoked := authority.Issue("server"), authority.Issue("revoked")
	list, empty := authority.CRL(revoked), authority.CRL()
	der, _ := pem.Decode(list)
	for name, c := range map[string]struct {
		crl []byte
		err string
	}{
		"plain": {crl: list}, "DER": {crl: der.Bytes}, "byte-order mark": {crl: append([]byte("\ufeff"), list...)},
		"CR":               {crl: bytes.ReplaceAll(list, []byte("\n"), []byte("\r"))},
		"joined":           {crl: append(bytes.TrimSuffix(bytes.Clone(empty), []byte("\n")), list...)},
		"damaged in front": {crl: append(bytes.Clone(list[1:]), empty...), err: "line 1 is damaged"},
		"cut off":          {crl: append(bytes.Clone(empty), list[:len(list)/2]...), err: "has no END line"},
		"not a list":       {crl: server.PEM, err: "l.crlfile"},
	} {
		files := map[string][]byte{"cert": server.PEM, "key": server.KeyPEM, "ca": authority.PEM, "crl": c.crl}
		got, err := load(TLS{CertFile: "cert", KeyFile: "key", CAFile: "ca", CRLFile: "crl"}, files)
		if c.err != "" {
			if err == nil || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%s: %v, want %s", name, err, c.err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		state := tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{revoked.X509, authority.X509}}}
		if got.VerifyConnection(state) == nil {
			t.Errorf("%s: a revoked client gets in", name)
		}
	}
}

func TestDepth(t *testing.T) {
	for _, c := range []struct {
		intermediates, depth int
		ok                   bool
	}{{0, 0, true}, {1, 0, false}, {1, 1, true}, {2, 1, false}, {9, -1, true}} {
		chain := slices.Repeat([]*x509.Certificate{{SerialNumber: big.NewInt(1)}}, c.intermediates+2)
		if err := verifyChains([][]*x509.Certificate{chain}, revocations{}, c.depth); (err == nil) != c.ok {
			t.Errorf("%d intermediate certificates with depth %d: %v", c.intermediates, c.depth, err)
		}
	}
}

// Recommended lists have suites that Go does not offer.
func TestCipherLists(t *testing.T) {
	server := certtest.NewCA().Issue("server")
	files := map[string][]byte{"cert": server.PEM, "key": server.KeyPEM}
	for _, c := range []struct {
		list string
		want int
		err  string
	}{
		{"ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305:DHE-RSA-AES128-GCM-SHA256", 2, ""},
		{"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384:TLS_RSA_WITH_RC4_128_SHA", 1, ""},
		{"DHE-RSA-AES128-GCM-SHA256", 0, "none of the listed cipher suites"},
		{"ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GMC-SHA256", 0, `unknown cipher suite "ECDHE-RSA-AES128-GMC-SHA256"`},
	} {
		got, err := load(TLS{CertFile: "cert", KeyFile: "key", Ciphers: strings.Split(c.list, ":")}, files)
		if c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) || c.err == "" && (err != nil || len(got.CipherSuites) != c.want) {
			t.Errorf("%s: %v", c.list, err)
		}
	}
}
