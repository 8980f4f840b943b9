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
	// Secret is that of the key that was just created.
	Secret, Done string
	// Own is the ID of the key with which the user has logged in.
	Own string
}

// keyLifetimes are the choices for a new key; 0 means that it never expires.
var keyLifetimes = map[string]time.Duration{"1d": 24 * time.Hour, "30d": 30 * 24 * time.Hour, "365d": 365 * 24 * time.Hour, "never": 0}

// keys lists the API keys.
func (s *Console) keys(r *request) error {
	p, err := r.listKeys()
	if err != nil {
		return err
	}
	s.render(r, http.StatusOK, "keys", "API keys", p)
	return nil
}

func (r *request) listKeys() (keyPage, error) {
	resp, err := pb.NewApiKeyServiceClient(r.conn).ShowApiKeys(r.Context(), &pb.ShowApiKeysRequest{})
	p := keyPage{Keys: resp.GetKeys(), Done: done[r.URL.Query().Get("done")]}
	if r.id.Key != nil {
		p.Own = r.id.Key.ID()
	}
	return p, err
}

// createKey creates a key for the admin API. It responds with the page instead of a redirect, so that the secret never
// becomes part of an address.
func (s *Console) createKey(r *request) error {
	req := &pb.CreateApiKeyRequest{Name: r.PostForm.Get("name"), KeyRole: r.PostForm.Get("role")}
	lifetime, ok := keyLifetimes[r.PostForm.Get("life")]
	if !ok || req.GetKeyRole() == "" { // the defaults of the API would be the most powerful key
		s.fail(r, http.StatusBadRequest, "Choose a role and a lifetime for the key.")
		return nil
	}
	if lifetime > 0 {
		req.ExpiresAt = timestamppb.New(time.Now().Add(lifetime))
	}
	p, err := r.listKeys() // first, so that a failure cannot lose the secret
	if err != nil {
		return err
	}
	resp, err := pb.NewApiKeyServiceClient(r.conn).CreateApiKey(r.Context(), req)
	if err != nil {
		return err
	}
	p.Secret, p.Keys = resp.GetSecret(), append([]*pb.ApiKey{resp.GetKey()}, p.Keys...)
	s.render(r, http.StatusOK, "keys", "API keys", p)
	return nil
}

func (s *Console) revokeKey(r *request) error {
	req := &pb.DeleteApiKeyRequest{Key: r.PostForm.Get("id"), Scope: r.PostForm.Get("scope")}
	if _, err := pb.NewApiKeyServiceClient(r.conn).DeleteApiKey(r.Context(), req); err != nil {
		return err
	}
	return s.confirm(r, pageURL("keys"), "key-revoked", nil)
}
