package textfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// Block is a PEM block with the line where it begins.
type Block struct {
	*pem.Block
	Line int
}

const (
	pemBegin = "-----BEGIN "
	pemEnd   = "-----END "
)

// damagedMarker matches a first or last line of a PEM block that has lost or gained a
// character. It is compiled on need, which short commands do not have.
var damagedMarker = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[-–—]+ *(BEGIN|END) [A-Z0-9 ]*(CERTIFICATE|CRL|KEY)[-–—]*$`)
})

// Blocks returns the PEM blocks of a file, none if it has none. Unlike pem.Decode it never skips a
// damaged block: without a certificate or revocation other clients would be admitted.
func Blocks(data []byte) ([]Block, error) {
	var out []Block
	var body bytes.Buffer
	first := 0 // line of the block that is being read, 0 between two
	n := 0
	for line := range bytes.SplitSeq(Decode(data), []byte("\n")) {
		n++
		// Files that were joined without a line feed have both markers on one line.
		for text := range strings.SplitSeq(strings.Replace(string(line), "-----"+pemBegin, "-----\n"+pemBegin, 1), "\n") {
			text = strings.TrimSpace(text)
			switch {
			case strings.HasPrefix(text, pemBegin):
				if first > 0 {
					return nil, fmt.Errorf("the PEM block that begins at line %d has no closing line %s…-----", first, pemEnd)
				}
				first = n
			case strings.HasPrefix(text, pemEnd) && first == 0:
				return nil, fmt.Errorf("line %d ends a PEM block that has no opening line %s…-----", n, pemBegin)
			case damagedMarker().MatchString(text) && !strings.HasPrefix(text, pemEnd):
				return nil, fmt.Errorf("line %d is damaged: expected five hyphens on both sides, as in %sCERTIFICATE-----", n, pemBegin)
			}
			if first == 0 {
				continue
			}
			body.WriteString(text + "\n")
			if !strings.HasPrefix(text, pemEnd) {
				continue
			}
			block, _ := pem.Decode(body.Bytes())
			if block == nil {
				return nil, fmt.Errorf("the PEM block that begins at line %d is damaged: copy the file again", first)
			}
			out = append(out, Block{block, first})
			body = bytes.Buffer{}
			first = 0
		}
	}
	if first > 0 {
		return nil, fmt.Errorf("the PEM block that begins at line %d has no END line: the file is truncated", first)
	}
	return out, nil
}

// Pool returns the authorities of a PEM file, for the verification of servers. Certificates that Go
// cannot read are left out, so no server is accepted because of them.
func Pool(data []byte) (*x509.CertPool, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	n := 0
	for _, b := range blocks {
		if c, err := x509.ParseCertificate(b.Bytes); err == nil {
			pool.AddCert(c)
			n++
		}
	}
	if n == 0 {
		return nil, ErrNoCertificate
	}
	return pool, nil
}

// ErrNoCertificate says that a file has no certificate at all.
var ErrNoCertificate = errors.New("the file contains no PEM certificate (" + pemBegin + "CERTIFICATE-----)")

// Certificates returns the certificates of a PEM file, at least one.
func Certificates(data []byte) ([]*x509.Certificate, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for _, b := range blocks {
		if b.Type != "CERTIFICATE" && b.Type != "X509 CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("could not read the certificate that begins at line %d: %w", b.Line, err)
		}
		out = append(out, c)
	}
	if len(out) == 0 {
		return nil, ErrNoCertificate
	}
	return out, nil
}
