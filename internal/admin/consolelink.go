package admin

import (
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Console is the web console of this node.
type Console interface {
	// CreateLink returns a link that logs one browser in as id, and its expiry. A dry run returns only the error.
	CreateLink(id Identity, dryRun bool) (url string, expires time.Time, err error)
}

type consoleService struct {
	pb.UnsafeConsoleServiceServer // a new method must not compile until written
	s                             *Server
}

func (c consoleService) CreateConsoleLink(ctx context.Context, req *pb.CreateConsoleLinkRequest) (*pb.CreateConsoleLinkResponse, error) {
	id, err := c.s.identity(ctx)
	if err != nil {
		return nil, err
	}
	if id.isNode() { // the login would get that node's role, and outlive the caller's key
		return nil, invalidArgument("node", "a link for "+c.s.cfg.Name+" needs a direct connection to that node; "+
			"the console of any node shows the whole cluster")
	}
	url, expires, err := c.s.cfg.Console.CreateLink(Identity{Name: id.Name, Role: id.Role, Key: id.Key, Account: id.Account}, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.CreateConsoleLinkResponse{Url: url, ExpiresAt: timestamp(expires), Effect: newEffect(req, counts{"links_added": 1})}, nil
}
