//go:build !unix

package migratecmd

import (
	"errors"
	"net"
)

func holdSocket(net.Conn) (release func(), _ error) { return nil, errors.ErrUnsupported }
