package quota

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// A node reports its last maxHits different hits for hitMemory. A user who only uses a whole quota is not a problem.
const (
	maxHits   = 5
	hitMemory = 10 * time.Minute
)

// hit is a quota that has refused or delayed something.
type hit struct {
	user     string
	resource account.Resource
	limit    int32
}

type timedHit struct {
	hit
	at time.Time
}

type hits struct {
	mu     sync.Mutex
	recent []timedHit // the oldest first
}

func (k *Keeper) recordHit(h hit) {
	k.exceeded[h.resource].Inc()
	k.hits.mu.Lock()
	defer k.hits.mu.Unlock()
	list := slices.DeleteFunc(k.hits.recent, func(old timedHit) bool { return old.hit == h })
	if len(list) == maxHits {
		list = slices.Delete(list, 0, 1)
	}
	list = append(list, timedHit{h, time.Now()})
	k.hits.recent = list
}

// nameQuota returns the argument of "user set" if the user has an own value, and otherwise the setting.
func (k *Keeper) nameQuota(h hit) string {
	if k.accounts.Load().Quotas(h.user)[h.resource] == account.DefaultQuota {
		return h.resource.Setting()
	}
	return strings.ReplaceAll(h.resource.Key(), "_", "-")
}

func (k *Keeper) explainHit(h hit) error {
	return fmt.Errorf("%w: the user has reached %s (%d)", session.ErrQuota, k.nameQuota(h), h.limit)
}

// ListExceeded returns the quotas that have recently applied on this node, and have not been changed since.
func (k *Keeper) ListExceeded() (list []*pb.FullLimit) {
	k.hits.mu.Lock()
	defer k.hits.mu.Unlock()
	for _, h := range k.hits.recent {
		if time.Since(h.at) < hitMemory && k.findLimit(h.user, h.resource) == h.limit {
			list = append(list, &pb.FullLimit{
				Kind: pb.FullLimit_KIND_QUOTA, Name: k.nameQuota(h.hit), Limit: int64(h.limit), Consumer: strings.ToValidUTF8(h.user, "?"),
			})
		}
	}
	return list
}
