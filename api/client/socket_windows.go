package client

import (
	"context"
	"net"

	"github.com/mqadmin/mqadmin/internal/base/namedpipe"
)

func dialSocket(ctx context.Context, path string) (net.Conn, error) { return namedpipe.Dial(ctx, path) }
