package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// Accounts returns this node's copy of the users and rules.
func (s *Service) Accounts() *account.Table { return s.Meta.View().Accounts() }

// AddUser adds a user, unless the user exists with this password.
func (s *Service) AddUser(ctx context.Context, r *pb.AddUserRequest) (*pb.AddUserResponse, error) {
	return s.putUser(ctx, r, true)
}

// SetPassword changes the password of an existing user.
func (s *Service) SetPassword(ctx context.Context, r *pb.SetPasswordRequest) (*pb.SetPasswordResponse, error) {
	resp, err := s.putUser(ctx, &pb.AddUserRequest{
		Name: r.GetName(), Password: r.GetPassword(), GeneratePassword: r.GetGeneratePassword(), DryRun: r.GetDryRun(),
	}, false)
	return &pb.SetPasswordResponse{Report: resp.GetReport(), Password: resp.GetPassword()}, err
}

// SetUser changes the client id pattern and the quotas of an existing user.
func (s *Service) SetUser(ctx context.Context, r *pb.SetUserRequest) (*pb.ChangeReport, error) {
	if err := cmp.Or(checkName(r.GetName()), checkIDPattern(r.GetClientId())); err != nil {
		return nil, invalidArgument(err)
	}
	texts := quotaTexts{r.GetMaxConnections(), r.GetMaxSessions(), r.GetMaxMessageRate()}
	if r.GetClientId() == "" && texts == (quotaTexts{}) {
		return nil, invalidArgument(errors.New("a quota or the client id pattern is missing; to allow all client ids, use *"))
	}
	return s.change(ctx, r.GetDryRun(), func(p *plan) error {
		p.report.Users, p.report.Warnings = &pb.ChangeCount{}, append(s.Node.UserWarnings(""), findIDPatternMistakes(r.GetClientId())...)
		u := p.view.Accounts().User(r.GetName())
		if u.Hash == "" {
			return unknownUser(u.Name)
		}
		p.command.IfAccount = state.AccountToPB(u)
		u.ClientID = account.NewIDPattern(cmp.Or(r.GetClientId(), string(u.ClientID)))
		if err := texts.parseInto(&u.Quotas); err != nil {
			return invalidArgument(err)
		}
		p.putUser(u)
		return nil
	})
}

func unknownUser(name string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_USER_UNKNOWN, fmt.Sprintf("the cluster has no user %q", name), "name", name)
}

// putUser stores a user with the password of r, or with one that it generates.
func (s *Service) putUser(ctx context.Context, r *pb.AddUserRequest, isNew bool) (*pb.AddUserResponse, error) {
	if !r.GetGeneratePassword() {
		report, err := s.putPassword(ctx, r, r.GetPassword(), isNew, func() (string, error) { return authfile.HashPassword([]byte(r.GetPassword())) })
		return &pb.AddUserResponse{Report: report}, err
	}
	if r.GetPassword() != "" {
		return nil, invalidArgument(blame("password", "the password must be empty if the broker is to generate one"))
	}
	password, hash, hashErr := authfile.GeneratePassword()
	report, err := s.putPassword(ctx, r, password, isNew, func() (string, error) { return hash, hashErr })
	if err != nil || r.GetDryRun() {
		password = ""
	}
	return &pb.AddUserResponse{Report: report, Password: password}, err
}

// putPassword keeps the client id pattern and the quotas of the user that r leaves empty.
func (s *Service) putPassword(
	ctx context.Context, r *pb.AddUserRequest, password string, isNew bool, newHash func() (string, error),
) (*pb.ChangeReport, error) {
	name, clientID := r.GetName(), r.GetClientId()
	if err := cmp.Or(checkName(name), checkIDPattern(clientID)); err != nil {
		return nil, invalidArgument(err)
	}
	if password == "" || len(password) > maxString {
		return nil, invalidArgument(blame("password", "the password must have 1 to %d bytes", maxString))
	}
	return s.change(ctx, r.GetDryRun(), func(p *plan) error {
		p.report.Users, p.report.Warnings = &pb.ChangeCount{}, append(s.Node.UserWarnings(""), findIDPatternMistakes(clientID)...)
		former := p.view.Accounts().User(name)
		pattern := account.NewIDPattern(cmp.Or(clientID, string(former.ClientID)))
		p.command.IfAccount = state.AccountToPB(former) // a concurrent call may add or delete the user
		quotas, texts := former.Quotas, quotaTexts{r.GetMaxConnections(), r.GetMaxSessions(), r.GetMaxMessageRate()}
		if err := texts.parseInto(&quotas); err != nil {
			return invalidArgument(err)
		}
		if stored, err := authfile.ParsePassword(former.Hash); err == nil && stored.Matches([]byte(password)) {
			p.putUser(account.User{Name: name, Hash: former.Hash, ClientID: pattern, Quotas: quotas})
			return nil
		}
		switch {
		case isNew && former.Hash != "":
			return apierror.New(pb.ErrorReason_ERROR_REASON_USER_EXISTS, fmt.Sprintf("user %q already exists with another password", name), "name", name)
		case !isNew && former.Hash == "":
			return unknownUser(name)
		}
		hash, err := newHash()
		if err != nil {
			return err
		}
		p.putUser(account.User{Name: name, Hash: hash, ClientID: pattern, Quotas: quotas})
		return nil
	})
}

// DeleteUser deletes a user with the user's rules. It keeps the rules of a name that is not a user of the cluster,
// because another plugin may authenticate that name.
func (s *Service) DeleteUser(ctx context.Context, r *pb.DeleteUserRequest) (*pb.ChangeReport, error) {
	if err := checkName(r.GetName()); err != nil {
		return nil, invalidArgument(err)
	}
	return s.change(ctx, r.GetDryRun(), func(p *plan) error {
		p.report.Users, p.report.Rules, p.report.Warnings = &pb.ChangeCount{}, &pb.ChangeCount{}, s.Node.UserWarnings(r.GetName())
		if t := p.view.Accounts(); t.Hash(r.GetName()) != "" {
			p.deleteUser(r.GetName())
			for _, rule := range t.RulesOf(r.GetName()) {
				p.deleteRule(rule)
			}
		}
		return nil
	})
}

// AddRule adds a rule, or replaces its access.
func (s *Service) AddRule(ctx context.Context, r *pb.AddRuleRequest) (*pb.ChangeReport, error) {
	rule, err := parseRule(r.GetUser(), r.GetAllClients(), r.GetTopic(), r.GetAccess())
	if err != nil {
		return nil, invalidArgument(err)
	}
	return s.change(ctx, r.GetDryRun(), func(p *plan) error {
		p.report.Rules, p.report.Warnings = &pb.ChangeCount{}, s.Node.RuleWarnings()
		p.report.Warnings = append(p.report.Warnings, findRuleMistakes(rule)...)
		p.report.Warnings = append(p.report.Warnings, p.findConflicts([]account.Rule{rule})...)
		if p.putRule(rule) == actionAdd && rule.User != "" && p.view.Accounts().Hash(rule.User) == "" {
			p.report.Warnings = append(p.report.Warnings,
				fmt.Sprintf("the cluster has no user %q; "+
					"the rule applies once that user is added, or if another plugin authenticates a user with that name", rule.User))
		}
		return nil
	})
}

// DeleteRule deletes a rule if it exists.
func (s *Service) DeleteRule(ctx context.Context, r *pb.DeleteRuleRequest) (*pb.ChangeReport, error) {
	if err := checkRuleKey(r.GetUser(), r.GetAllClients(), r.GetTopic()); err != nil {
		return nil, invalidArgument(err)
	}
	return s.change(ctx, r.GetDryRun(), func(p *plan) error {
		p.report.Rules, p.report.Warnings = &pb.ChangeCount{}, s.Node.RuleWarnings()
		if p.view.Accounts().Access(r.GetUser(), r.GetTopic()) != 0 {
			p.deleteRule(account.Rule{User: r.GetUser(), Topic: r.GetTopic()})
		}
		return nil
	})
}

// quotaTexts has the quotas that an operator has written, by account.Resource.
type quotaTexts [account.NumResources]string

// parseInto replaces the quotas whose text is not empty.
func (t quotaTexts) parseInto(quotas *account.Quotas) (err error) {
	for r := range account.NumResources {
		if t[r] == "" {
			continue
		}
		if quotas[r], err = account.ParseQuota(t[r]); err != nil {
			return fmt.Errorf("invalid %s: %w", r.Key(), err)
		}
	}
	return nil
}

// describeQuotas returns a detail for each quota that differs.
func describeQuotas(act action, former, requested account.Quotas) (parts []string) {
	for r := range account.NumResources {
		if former[r] != requested[r] {
			parts = append(parts, r.Key()+" "+describeUpdate(act, cmp.Or(former[r].String(), "default"), cmp.Or(requested[r].String(), "default")))
		}
	}
	return parts
}
