package broker

import (
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
)

// signOnCheckTimeout lets doctor report a provider that hangs within the default timeout of mqadmin.
const signOnCheckTimeout = 3 * time.Second

// checkup runs the doctor on this node.
type checkup struct {
	signOn       *sso.Provider
	adminServers *adminServers
	consoleLinks consoleLinks
}

// checkCluster runs the doctor as a caller of its own, because the call may have come from another node, whose calls are never forwarded.
func (c checkup) checkCluster(ctx context.Context) (*pb.CheckClusterResponse, error) {
	return doctor.Check(ctx, c.adminServers.http.Connect(admin.Identity{Name: admin.Doctor, Role: pb.Role_ROLE_OPERATOR}, nil), c.checkSignOn)
}

// checkSignOn returns the problems of single sign-on on this node, for doctor.
func (c checkup) checkSignOn(ctx context.Context) (problems []*pb.Problem) {
	if c.signOn == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, signOnCheckTimeout)
	defer cancel()
	redirectURL := c.consoleLinks.findURL()
	if redirectURL != "" {
		redirectURL += consoleurl.CallbackPath
	}
	for _, f := range c.signOn.Diagnose(ctx, redirectURL) {
		problems = append(problems, &pb.Problem{Kind: string(finding.SignOn), Check: "sign-on", Manual: remedy.SignOn, Text: f.Text, Help: f.Help})
	}
	return problems
}
