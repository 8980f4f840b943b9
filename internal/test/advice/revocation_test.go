package advice

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// startRevokingListener starts a listener with the list crl.pem, and returns the arguments that name it.
func (h *host) startRevokingListener(ca *certtest.CA, list []byte, flags string) string {
	h.writeFile("ca.pem", string(ca.PEM))
	h.writeFile("crl.pem", string(list))
	address, err := machine.FreeAddress()
	h.check(err)
	ip, port, _ := net.SplitHostPort(address)
	name := "address=" + ip + " port=" + port
	h.run(fmt.Sprintf("mqadmin listener start %s --ssl --certfile=%[2]s/broker.crt --keyfile=%[2]s/broker.key --cafile=%[2]s/ca.pem --crlfile=%[2]s/crl.pem%s",
		name, h.dir, flags))
	return name
}

func listRevocationRows() []row {
	return []row{
		{kind: finding.RevocationListExpired, runReal: func(h *host) {
			ca := certtest.NewCA()
			expired := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-2 * day), NextUpdate: time.Now().Add(-day)}
			list, err := x509.CreateRevocationList(rand.Reader, expired, ca.X509, ca.Key)
			h.check(err)
			h.startRevokingListener(ca, certtest.EncodePEM("X509 CRL", list), " --require_certificate")
			h.find().do("Replace the file", func() { h.writeFile("crl.pem", string(ca.CRL())) })
		}},
		{kind: finding.RevocationListUnused, runReal: func(h *host) {
			ca := certtest.NewCA()
			name := h.startRevokingListener(ca, ca.CRL(), "")
			if r := h.try("mqadmin tls check"); r.code != command.ExitCheck || !strings.Contains(r.stderr, "applies to nobody") {
				h.fail("tls check: %+v", r)
			}
			h.find().do("require_certificate = on", func() {
				h.run("mqadmin listener delete --yes " + name)
				h.startRevokingListener(ca, ca.CRL(), " --require_certificate")
			})
		}},
	}
}
