package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

type keyService struct {
	pb.UnsafeApiKeyServiceServer // a new method must not compile until written
	s                            *Server
}

//nolint:revive,staticcheck // the name is that of the generated code
func (k keyService) CreateApiKey(ctx context.Context, req *pb.CreateApiKeyRequest) (*pb.CreateApiKeyResponse, error) {
	var expires time.Time
	if req.GetExpiresAt() != nil {
		expires = req.GetExpiresAt().AsTime()
	}
	if d := req.GetExpiresIn(); d != nil {
		if d.AsDuration() <= 0 {
			return nil, invalidArgument("expires_in", "the lifetime of a key must be positive")
		}
		expires = time.Now().Add(d.AsDuration())
	}
	r := apikey.Request{
		Secret: req.GetSecret(), Scope: req.GetScope(), Role: req.GetKeyRole(), Expires: expires, CreatedBy: callerName(ctx), Name: req.GetName(),
		Groups: req.GetGroups(), Topics: req.GetTopics(),
	}
	plan, err := k.s.cfg.Keys.PlanCreate(r)
	secret, key := "", plan.Key
	if !req.GetDryRun() {
		secret, key, err = k.s.cfg.Keys.Create(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	effect := newEffect(req, counts{"keys_added": oneIf(plan.IsAdded), "keys_updated": oneIf(plan.IsUpdated)})
	if req.GetSecret() == "" {
		effect.Warnings = k.describeNamesakes(key)
	}
	warnOfFilters(effect, key.Topics...)
	resp := &pb.CreateApiKeyResponse{Secret: secret, Key: k.toProto(key), Effect: effect}
	if req.GetDryRun() && req.GetSecret() == "" {
		resp.Key.Id = "" // it depends on the secret, which a dry run does not generate
	}
	return resp, nil
}

// describeNamesakes warns of the other valid keys with the name of a new one, which a repeated script leaves behind.
func (k keyService) describeNamesakes(key apikey.Key) (warnings []string) {
	others, _ := k.s.cfg.Keys.List(key.Scope) // the scope of a new key is valid
	for _, o := range others {
		if o.Name != "" && o.Name == key.Name && o.Hash != key.Hash && !k.s.cfg.Keys.Expired(o) {
			warnings = append(warnings, fmt.Sprintf(`the key %s has the same name, and stays valid until "api-key delete"`, o.Label()))
		}
	}
	return warnings
}

//nolint:revive,staticcheck // the name is that of the generated code
func (k keyService) DeleteApiKey(ctx context.Context, req *pb.DeleteApiKeyRequest) (*pb.DeleteApiKeyResponse, error) {
	if req.GetKey() == "" {
		return nil, missing("key", "no key was given")
	}
	key, err := k.s.cfg.Keys.PlanDelete(req.GetKey(), req.GetScope())
	if !req.GetDryRun() {
		err = k.s.cfg.Keys.Delete(ctx, req.GetKey(), req.GetScope())
	}
	if errors.Is(err, apikey.ErrUnknown) && k.s.mayLackChanges() { // the majority may have the key
		return nil, meta.ErrNoQuorum
	}
	if errors.Is(err, apikey.ErrUnknown) && !k.existsInAnyScope(req.GetKey()) { // with the wrong scope, the key would stay valid
		err = findReason(err).MarkGoalReached()
	}
	if err != nil {
		return nil, err
	}
	return &pb.DeleteApiKeyResponse{Key: k.toProto(key), Effect: k.s.warnInEffect(newEffect(req, counts{"keys_deleted": 1}))}, nil
}

func (k keyService) existsInAnyScope(reference string) bool {
	return slices.ContainsFunc(apikey.Scopes(), func(scope string) bool {
		_, err := k.s.cfg.Keys.PlanDelete(reference, scope)
		return !errors.Is(err, apikey.ErrUnknown)
	})
}

//nolint:revive,staticcheck // the name is that of the generated code
func (k keyService) ShowApiKeys(_ context.Context, req *pb.ShowApiKeysRequest) (*pb.ShowApiKeysResponse, error) {
	keys, err := k.s.cfg.Keys.List(req.GetScope())
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowApiKeysResponse{}
	for _, key := range keys {
		resp.Keys = append(resp.Keys, k.toProto(key))
	}
	return resp, nil
}

func (k keyService) toProto(key apikey.Key) *pb.ApiKey {
	return &pb.ApiKey{
		Id: key.ID(), Scope: key.Scope, KeyRole: key.Role, ExpiresAt: timestamp(key.Expires), Expired: k.s.cfg.Keys.Expired(key),
		CreatedAt: timestamp(key.Created), CreatedBy: key.CreatedBy, Name: key.Name, Groups: key.Groups, Topics: key.Topics,
		Owner: k.s.findOwner(state.KeyEntry(key.Hash[:], key.Scope)),
	}
}

type identityService struct {
	pb.UnsafeIdentityServiceServer // a new method must not compile until written
	s                              *Server
}

func (i identityService) ShowIdentity(ctx context.Context, _ *pb.ShowIdentityRequest) (*pb.ShowIdentityResponse, error) {
	id, err := i.s.identity(ctx)
	if err != nil {
		return nil, err
	}
	resp := &pb.ShowIdentityResponse{Caller: id.Name, CallerRole: id.nameRole(), Node: i.s.cfg.Name}
	if id.Account != nil { // clients announce a renewed token with this call
		i.s.cfg.SignOn.ShareAccount(ctx, *id.Account)
	}
	if id.Key != nil {
		resp.Key = keyService{s: i.s}.toProto(*id.Key)
	}
	return resp, nil
}

// callerName returns the original caller of a call that another member may have passed on.
func callerName(ctx context.Context) string { return origin(ctx, actorKey) }
