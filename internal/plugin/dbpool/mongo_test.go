package dbpool

import (
	"net"
	"testing"

	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/dns"
)

// TestSRVWithoutTLS: an SRV record implies TLS unless that is turned off.
func TestSRVWithoutTLS(t *testing.T) {
	former := *dns.DefaultResolver
	t.Cleanup(func() { *dns.DefaultResolver = former })
	dns.DefaultResolver.LookupTXT = func(string) ([]string, error) { return nil, nil }
	dns.DefaultResolver.LookupSRV = func(_, _, _ string) (string, []*net.SRV, error) {
		return "", []*net.SRV{{Target: "one.db.example.com.", Port: 27017}}, nil
	}
	for _, isPlain := range []bool{false, true} {
		m, err := OpenMongo(Settings{Database: "users", Mongo: MongoSettings{SRV: "all.db.example.com", PlainSRV: isPlain}})
		if err != nil {
			t.Fatal(err)
		}
		o := m.resolveOptions()
		if err := o.Validate(); err != nil || len(o.Hosts) != 1 || (o.TLSConfig == nil) != isPlain {
			t.Errorf("PlainSRV %t: hosts %v, TLS %t, error %v", isPlain, o.Hosts, o.TLSConfig != nil, err)
		}
		m.Close()
	}
}
