package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// The names of the files in errors.
const (
	passwordFile = "password file"
	aclFile      = "ACL file"
)

// ImportUsers adds the entries of a password file and an ACL file.
func (s *Service) ImportUsers(ctx context.Context, r *pb.ImportUsersRequest) (*pb.ChangeReport, error) {
	var aboutUsers, aboutRules mistakes
	accounts, err := readPasswordFile(r.GetPasswordFile(), &aboutUsers)
	if err != nil {
		return nil, err
	}
	rules, err := readACLFile(r.GetAclFile(), &aboutRules)
	if err != nil {
		return nil, err
	}
	if len(accounts)+len(rules) == 0 {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_MISSING_ARGUMENT, "there is nothing to import: the files contain no users and no rules")
	}
	return s.change(ctx, r.GetDryRun(), func(p *plan) error {
		p.report.Users, p.report.Rules = &pb.ChangeCount{}, &pb.ChangeCount{}
		for _, u := range accounts {
			former := p.view.Accounts().User(u.Name)
			u.ClientID, u.Quotas = former.ClientID, former.Quotas // a password file has neither
			p.putUser(u)
		}
		for _, rule := range rules {
			p.putRule(rule)
		}
		p.report.Warnings = slices.Concat(p.report.Warnings, s.findWarnings(len(accounts) > 0, len(rules) > 0), aboutUsers.List(), aboutRules.List(),
			p.findConflicts(rules))
		if len(rules) > 0 {
			p.report.Warnings = append(p.report.Warnings, s.warnOfRefusedFilters(p)...)
		}
		if slices.ContainsFunc(accounts, isSCRAM) {
			p.report.Warnings = append(p.report.Warnings,
				"users with SCRAM entries can log in with their password, but to use the method SCRAM-SHA-256 they must also remain in the password file")
		}
		return nil
	})
}

// findWarnings returns the warnings about a change of many users or rules.
func (s *Service) findWarnings(hasUsers, hasRules bool) (warnings []string) {
	if hasUsers {
		warnings = s.Node.UserWarnings("")
	}
	if hasRules {
		warnings = append(warnings, s.Node.RuleWarnings()...)
	}
	return slices.Compact(warnings) // both return the same single warning if the plugin is off
}

// warnOfRefusedFilters names the existing subscriptions that the rules would refuse after the plan.
func (s *Service) warnOfRefusedFilters(p *plan) (warnings []string) {
	_, after := p.findRevocations()
	for _, r := range s.Node.PredictRefusals(p.view, after) {
		warnings = append(warnings, "the ACL rules will refuse "+r.GetText()+"; "+remedy.AdviseOnRefusedFilter(r.GetWide()))
	}
	return warnings
}

func isSCRAM(u account.User) bool { return strings.HasPrefix(u.Hash, authfile.SCRAMMethod+"$") }

// readPasswordFile returns the users by name. Of two entries for one user the last applies, as in the file.
func readPasswordFile(data []byte, d *mistakes) ([]account.User, error) {
	lines, err := authfile.ParsePasswords(passwordFile, data)
	if err != nil {
		return nil, convertParseError(err)
	}
	byName := make(map[string]account.User, len(lines))
	for _, l := range lines {
		if err := checkName(l.Name); err != nil {
			return nil, invalidFile(passwordFile, l.Number, err.Error())
		}
		d.addUser(passwordFile, l.Number, l.Name, l.Hash)
		byName[l.Name] = account.User{Name: l.Name, Hash: l.Hash}
	}
	return sortedValues(byName), nil
}

// readACLFile returns the rules by key. The lines for one user and filter become one rule.
func readACLFile(data []byte, d *mistakes) ([]account.Rule, error) {
	lines, err := authfile.ParseACL(aclFile, data)
	if err != nil {
		return nil, convertParseError(err)
	}
	d.addACLLines(lines)
	byKey := make(map[string]account.Rule, len(lines))
	for _, l := range lines {
		if err := checkRuleKey(l.User, l.User == "", l.Filter); err != nil {
			return nil, invalidFile(aclFile, l.Number, err.Error())
		}
		for level := range strings.SplitSeq(l.Filter, "/") {
			if !l.IsPattern && (level == "%u" || level == "%c" || level == "%m") { // the rule would allow more than the line
				return nil, invalidFile(aclFile, l.Number, fmt.Sprintf(
					"%s is literal text in a topic line of an ACL file, but the cluster's rules would treat it as a placeholder; "+
						"change the line to a pattern line, or remove the line", level))
			}
		}
		if l.Deny {
			if err := authfile.CheckDenyPattern(l.Filter); err != nil {
				return nil, invalidFile(aclFile, l.Number, err.Error())
			}
		}
		r := users.ConvertLine(l)
		earlier := byKey[r.Key()].Access
		r.Access = account.Combine(earlier.Allowed()|r.Access.Allowed(), earlier.Denied()|r.Access.Denied())
		byKey[r.Key()] = r
	}
	return sortedValues(byKey), nil
}

func sortedValues[V any](m map[string]V) []V {
	out := make([]V, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[key])
	}
	return out
}

func convertParseError(err error) error {
	if e, ok := errors.AsType[*authfile.ParseError](err); ok {
		return invalidFile(e.File, e.Line, e.Msg)
	}
	return err
}
