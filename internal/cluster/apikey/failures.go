package apikey

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// failures limits invalid keys by address, with a token bucket that holds limit tokens and refills within window.
type failures struct {
	limit int
	// addresses limits the number of addresses in memory; forgotten counts the others.
	addresses int
	forgotten *metrics.Counter
	mu        sync.Mutex // guards seen
	seen      map[string]bucket
}

// bucket has the tokens of one address, and the time of its last failure.
type bucket struct {
	tokens *rate.Limiter
	at     time.Time
}

// window is the time in which limit failures are forgiven.
const window = time.Minute

func newFailures(limit, addresses int, forgotten *metrics.Counter) *failures {
	return &failures{limit: limit, addresses: addresses, forgotten: forgotten, seen: map[string]bucket{}}
}

// isAllowed reports whether an address may try.
func (f *failures) isAllowed(remote string, now time.Time) bool {
	addr := limitedAddress(remote)
	if f.limit == 0 || addr == "" {
		return true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	b, ok := f.seen[addr]
	return !ok || b.tokens.TokensAt(now) >= 1
}

// add notes a failure.
func (f *failures) add(remote string, now time.Time) {
	addr := limitedAddress(remote)
	if f.limit == 0 || addr == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	b, ok := f.seen[addr]
	if !ok {
		f.makeRoom()
		b.tokens = rate.NewLimiter(rate.Limit(float64(f.limit)/window.Seconds()), f.limit)
	}
	b.tokens.AllowN(now, 1)
	b.at = now
	f.seen[addr] = b
}

// makeRoom forgets the older half when the memory is full.
func (f *failures) makeRoom() {
	if len(f.seen) < f.addresses {
		return
	}
	all := slices.Collect(maps.Keys(f.seen))
	slices.SortFunc(all, func(a, b string) int { return f.seen[a].at.Compare(f.seen[b].at) })
	old := all[:(len(all)+1)/2]
	for _, a := range old {
		delete(f.seen, a)
	}
	f.forgotten.Add(len(old))
}

// limitedAddress is the host of remote; of IPv6 the network, which one host owns.
func limitedAddress(remote string) string {
	if host, _, err := net.SplitHostPort(remote); err == nil {
		remote = host
	}
	ip, err := netip.ParseAddr(remote)
	if err != nil {
		return remote
	}
	ip = ip.Unmap().WithZone("")
	if p, err := ip.Prefix(64); err == nil && ip.Is6() {
		return p.String()
	}
	return ip.String()
}
