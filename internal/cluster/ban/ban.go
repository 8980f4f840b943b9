// Package ban decides which clients may not connect. A ban matches a client id, a user name or an
// IP address.
package ban

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Kind is the property by which a ban selects clients.
type Kind byte

// The kinds of bans. Numbers are on the wire between members.
const (
	ByClient  Kind = 1
	ByUser    Kind = 2
	ByAddress Kind = 3
)

// Target names the clients of a ban: there is one ban for each.
type Target struct {
	Kind Kind
	// Mountpoint of the client or user; empty for addresses, which have none.
	Mountpoint string
	// Name is the client id, the user, or the address range as Range returns it.
	Name string
}

// Key orders targets by kind, mountpoint and name.
func (t Target) Key() string { return string(rune(t.Kind)) + t.Mountpoint + "\x00" + t.Name }

// String names the clients for people.
func (t Target) String() string {
	of := map[Kind]string{ByClient: "client id", ByUser: "user", ByAddress: "address"}[t.Kind] + " " + t.Name
	if t.Mountpoint != "" {
		of += " at mountpoint " + t.Mountpoint
	}
	return of
}

// Ban keeps clients out. It is immutable.
type Ban struct {
	Target
	// Reason is for operators. Clients do not get it.
	Reason string
	// Expires and Created are in Unix milliseconds. A ban with Expires 0 does not end.
	Expires, Created int64
	// CreatedBy is the caller that added the ban.
	CreatedBy string
}

// Expired reports whether the ban has ended at now, in Unix milliseconds.
func (b *Ban) Expired(now int64) bool { return b.Expires != 0 && now >= b.Expires }

// Range returns the one form in which an address, or a range in CIDR form, is kept.
func Range(s string) (string, error) {
	s = strings.TrimSpace(s)
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()).String(), nil
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return "", fmt.Errorf("%q is not an IP address (such as 192.0.2.7) or an address range (such as 192.0.2.0/24)", s)
	}
	if a := p.Addr(); a.Is4In6() { // ::ffff:192.0.2.0/120
		if p.Bits() < 96 {
			return "", fmt.Errorf("%q covers both IPv4 and IPv6 addresses; use a separate range for each", s)
		}
		p = netip.PrefixFrom(a.Unmap(), p.Bits()-96)
	}
	return p.Masked().String(), nil
}

// List finds the ban of a client. Its methods may be called from any goroutine; looking
// into an empty List costs one atomic load.
type List struct {
	n  atomic.Int32 // len(by)
	mu sync.RWMutex // guards the fields below
	by map[Target]*Ban
	// ranges are the bans by address, and bits how long their prefixes are.
	ranges map[netip.Prefix]*Ban
	bits   []int
}

// Replace makes the List one of these bans.
func (l *List) Replace(bans []*Ban) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.by = map[Target]*Ban{}
	l.ranges = map[netip.Prefix]*Ban{}
	l.bits = nil
	for _, b := range bans {
		l.set(b)
	}
	l.n.Store(int32(len(l.by)))
}

// Set adds a ban, or replaces that of the same clients.
func (l *List) Set(b *Ban) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil {
		l.by, l.ranges = map[Target]*Ban{}, map[netip.Prefix]*Ban{}
	}
	l.set(b)
	l.n.Store(int32(len(l.by)))
}

// set requires that the caller has locked mu.
func (l *List) set(b *Ban) {
	l.by[b.Target] = b
	if b.Kind != ByAddress {
		return
	}
	if p, err := netip.ParsePrefix(b.Name); err == nil {
		l.ranges[p] = b
		if !slices.Contains(l.bits, p.Bits()) {
			l.bits = append(l.bits, p.Bits())
		}
	}
}

// Delete ends the ban of those clients.
func (l *List) Delete(t Target) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.by, t)
	if p, err := netip.ParsePrefix(t.Name); err == nil && t.Kind == ByAddress {
		delete(l.ranges, p)
	}
	l.n.Store(int32(len(l.by)))
}

// Find returns a ban that is in force for a client, nil without one. An invalid address is
// that of a client of this machine.
func (l *List) Find(id message.SessionID, user string, address netip.Addr) *Ban {
	if l == nil || l.n.Load() == 0 {
		return nil
	}
	now := time.Now().UnixMilli()
	l.mu.RLock()
	defer l.mu.RUnlock()
	found := l.by[Target{ByClient, id.Mountpoint, id.ClientID}]
	if (found == nil || found.Expired(now)) && user != "" {
		found = l.by[Target{ByUser, id.Mountpoint, user}]
	}
	if found != nil && !found.Expired(now) {
		return found
	}
	address = address.Unmap().WithZone("")
	for _, bits := range l.bits {
		if p, err := address.Prefix(bits); err == nil {
			if b := l.ranges[p]; b != nil && !b.Expired(now) {
				return b
			}
		}
	}
	return nil
}
