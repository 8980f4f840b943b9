package cluster

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// failoverParts answers the questions that other packages have about stops, takeovers and returns.
type failoverParts struct{ c *Cluster }

func (f failoverParts) KnowsAllRegistrations() bool         { return f.c.knowsAllRegistrations() }
func (f failoverParts) IsSurvivor() bool                    { return f.c.isSurvivor() }
func (f failoverParts) HoldsOldMessages() bool              { return f.c.holdsOldMessages() }
func (f failoverParts) HasEnded(node message.NodeID) bool   { return f.c.hasEnded(node) }
func (f failoverParts) IsStopping(node message.NodeID) bool { return f.c.isStopping(node) }
func (f failoverParts) CountAtRisk(node message.NodeID) int { return f.c.countAtRisk(node) }
func (f failoverParts) HoldJobs()                           { f.c.HoldJobs() }
func (f failoverParts) AnnounceClosing(ctx context.Context) { f.c.AnnounceClosing(ctx) }

func (f failoverParts) PassOnEverything(ctx context.Context) error { return f.c.passOnEverything(ctx) }

func (f failoverParts) DescribeCopy(node message.NodeID, to *pb.Member) { f.c.describeCopy(node, to) }
