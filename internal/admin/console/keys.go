package console

import (
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// keyPage has the API keys.
type keyPage struct {
	Keys []*pb.ApiKey
	// Own is the ID of the key with which the user has logged in.
	Own string
}

// keyLifetimes are the choices for a new key; 0 means that it never expires.
var keyLifetimes = map[string]time.Duration{"1d": 24 * time.Hour, "30d": 30 * 24 * time.Hour, "365d": 365 * 24 * time.Hour, "never": 0}

// keys lists the API keys.
func (s *Console) keys(r *request) error {
	resp, err := pb.NewApiKeyServiceClient(r.conn).ShowApiKeys(r.Context(), &pb.ShowApiKeysRequest{})
	if err != nil {
		return err
	}
	p := keyPage{Keys: resp.GetKeys()}
	if r.id.Key != nil {
		p.Own = r.id.Key.ID()
	}
	s.render(r, http.StatusOK, "keys", "API keys", p)
	return nil
}

// createKey requires a role and a lifetime, because the defaults of the API would be the most powerful key.
func createKey(r *request) (any, error) {
	req := &pb.CreateApiKeyRequest{Name: r.formText("name"), KeyRole: r.formText("role")}
	lifetime, ok := keyLifetimes[r.formText("life")]
	if !ok || req.GetKeyRole() == "" {
		return nil, refuseField("role", "and lifetime of the key must be chosen")
	}
	if lifetime > 0 {
		req.ExpiresAt = timestamppb.New(time.Now().Add(lifetime))
	}
	return pb.NewApiKeyServiceClient(r.conn).CreateApiKey(r.Context(), req)
}

func revokeKey(r *request) (any, error) {
	return pb.NewApiKeyServiceClient(r.conn).DeleteApiKey(r.Context(), &pb.DeleteApiKeyRequest{Key: r.formText("id"), Scope: r.formText("scope")})
}
