package certtest

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"net"
	"time"
)

// Option changes a certificate before it is signed.
type Option func(*request)

// Hosts replaces localhost with other DNS names and IP addresses.
func Hosts(hosts ...string) Option {
	return func(r *request) {
		r.DNSNames = nil
		for _, host := range hosts {
			if ip := net.ParseIP(host); ip != nil {
				r.IPAddresses = append(r.IPAddresses, ip)
			} else {
				r.DNSNames = append(r.DNSNames, host)
			}
		}
	}
}

// Unit sets the organizational unit, which the admin API reads as the role. An empty name sets none.
func Unit(name string) Option {
	return func(r *request) {
		if name != "" {
			r.Subject.OrganizationalUnit = []string{name}
		}
	}
}

// ValidFor sets the time until the certificate expires. If it is negative, the certificate has expired.
// Every certificate became valid ten days ago.
func ValidFor(d time.Duration) Option {
	return func(r *request) { r.NotAfter = time.Now().Add(d) }
}

// OnlyFor restricts the certificate to one usage.
func OnlyFor(usage x509.ExtKeyUsage) Option {
	return func(r *request) { r.ExtKeyUsage = []x509.ExtKeyUsage{usage} }
}

// CRLAt names the URLs of the revocation lists.
func CRLAt(urls ...string) Option {
	return func(r *request) { r.CRLDistributionPoints = urls }
}

// RSA gives the certificate an RSA key of 2,048 bits.
func RSA() Option {
	return func(r *request) { r.key = must(rsa.GenerateKey(rand.Reader, 2048)) }
}

func makeCA(r *request) {
	r.IsCA, r.BasicConstraintsValid = true, true
	r.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	r.DNSNames, r.ExtKeyUsage = nil, nil
}
