package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

type cookieService struct {
	pb.UnsafeCookieServiceServer // a new method must not compile until written
	s                            *Server
}

func (c cookieService) RotateCookie(ctx context.Context, req *pb.RotateCookieRequest) (*pb.RotateCookieResponse, error) {
	changed, source, err := c.s.cfg.Cookie.Rotate(ctx, req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &pb.RotateCookieResponse{Effect: newEffect(req, counts{"cookies_changed": changed}), Source: source}, nil
}
