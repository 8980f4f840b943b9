package readiness

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// DefaultReservation is how long a node keeps the right to stop if it does not use it.
const DefaultReservation = 10 * time.Minute

// Reservations is the replicated record of the one node that may stop. It is implemented by meta.Store.
type Reservations interface {
	// ReserveStop has no effect while another node has the reservation.
	ReserveStop(ctx context.Context) error
	ReleaseStop(ctx context.Context) error
	HoldsStop() bool
}

// Membership knows about joins, leaves and removals. It is implemented by membership.Status.
type Membership interface {
	// FindBusyMember returns the name of another member that is changing the membership, or "".
	FindBusyMember(ctx context.Context) string
}

// Reserver takes and ends the reservations of this node. Only the holder ends a reservation, so the reservation lasts for as long
// as the holder is down, and no node depends on the clock of another.
type Reserver struct {
	store   Reservations
	members Membership
	status  func() *pb.GetNodeStatusResponse

	busy *semaphore.Weighted // acquired while the reservation changes; guards until
	// until is the time limit of the reservation that this process has granted. It is zero for one from before a restart.
	until time.Time
}

// NewReserver returns the Reserver of the node that status describes.
func NewReserver(store Reservations, members Membership, status func() *pb.GetNodeStatusResponse) *Reserver {
	return &Reserver{store: store, members: members, status: status, busy: semaphore.NewWeighted(1)}
}

// Reserve follows a check that has passed. It takes the reservation, or renews its time limit, and repeats the check, because
// another node may have had its turn in between.
func (r *Reserver) Reserve(ctx context.Context, fetch Fetch, limit time.Duration) (*pb.CheckSafeToStopResponse, error) {
	if err := r.busy.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer r.busy.Release(1)
	if !r.store.HoldsStop() {
		r.until = time.Now() // Run releases a reservation that this call takes and does not grant
	}
	if err := r.store.ReserveStop(ctx); err != nil {
		return nil, err
	}
	busy := r.members.FindBusyMember(ctx) // a change that begins later waits for the reservation
	resp, err := CheckSafeToStop(ctx, fetch, &pb.CheckSafeToStopRequest{})
	switch {
	case err != nil || !resp.GetSafeToStop():
	case busy != "":
		resp.SafeToStop, resp.Problem = false, busy+" is joining, leaving or removing a member"
	case r.store.HoldsStop():
		r.until = time.Now().Add(limit)
	default:
		resp.SafeToStop, resp.Problem = false, "another node had reserved the stop"
	}
	return resp, err
}

// Run ends the reservation of this node when it is over. ctx must end when the node begins to stop, so that the time limit
// cannot end a reservation that is in use.
func (r *Reserver) Run(ctx context.Context) {
	for cadence.Sleep(ctx, time.Second) {
		if r.store.HoldsStop() {
			r.releaseIfOver(ctx)
		}
	}
}

func (r *Reserver) releaseIfOver(ctx context.Context) {
	if err := r.busy.Acquire(ctx, 1); err != nil {
		return
	}
	defer r.busy.Release(1)
	if r.isOver() {
		_ = r.store.ReleaseStop(ctx) // without a quorum, the next round tries again
	}
}

func (r *Reserver) isOver() bool {
	if !r.until.IsZero() {
		return time.Now().After(r.until)
	}
	own := r.status()
	return own.GetReady() && !own.GetCopyMissing()
}
