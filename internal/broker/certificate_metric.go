package broker

import (
	"slices"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
)

const (
	// maxValidity caps the metric, which then also has a harmless value on a node without certificates.
	maxValidity = 365 * 24 * time.Hour
	// certificateInterval limits how often the metric parses the files, because a CA bundle is large.
	certificateInterval = time.Minute
)

// measureCertificates registers the metric for the certificates that "tls show" lists.
func (set *secretSet) measureCertificates() {
	var mu sync.Mutex // guards the variables below
	var files []string
	var certificates []*pb.Certificate
	var readAt time.Time
	set.metrics.Gauge("tls_certificate_seconds_left", "Seconds until the first of this node's certificates expires, including CA certificates. "+
		"The value is at most one year, which is also the value without certificates.", func() int64 {
		mu.Lock()
		defer mu.Unlock()
		if current := slices.Sorted(slices.Values(set.listFiles())); !slices.Equal(current, files) || time.Since(readAt) > certificateInterval {
			files, readAt = current, time.Now()
			certificates = admin.TLSService{Secrets: set.list}.ListInUse()
		}
		left := maxValidity
		for _, c := range certificates {
			left = min(left, time.Until(c.GetNotAfter().AsTime()))
		}
		return int64(left / time.Second)
	})
}
