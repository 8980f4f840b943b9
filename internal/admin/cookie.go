package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// CookieRotator changes the cookie of the cluster. It is implemented by cookie.Rotator.
type CookieRotator interface {
	// Rotate returns the number of members whose cookie changes, and the place where this node's cookie is set.
	Rotate(ctx context.Context, dryRun bool) (changed int, source string, err error)
}

type cookieService struct {
	pb.UnsafeCookieServiceServer // a new method must not compile until written
	s                            *Server
}

func (c cookieService) RotateCookie(ctx context.Context, req *pb.RotateCookieRequest) (*pb.RotateCookieResponse, error) {
	changed, source, err := c.s.cfg.Jobs.Cookie.Rotate(ctx, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.RotateCookieResponse{Effect: newEffect(req, counts{"cookies_changed": changed}), Source: source}, nil
}
