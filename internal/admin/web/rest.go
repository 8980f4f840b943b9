package web

import (
	"net/http"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin/rest"
)

// restPath begins the paths of the REST API.
const restPath = rest.Prefix + "/"

func (h *handler) restRoutes() (map[string]http.Handler, error) {
	if h.Connect == nil {
		return nil, nil
	}
	return rest.Handlers(func(r *http.Request) grpc.ClientConnInterface { return h.Connect(callerOf(r), r.RemoteAddr) })
}

// fail answers with an error of the admin API.
func (h *handler) fail(w http.ResponseWriter, err error) { rest.WriteError(w, err) }
