package console

import (
	"net/http"
	"strconv"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// userList is a page of the users that the cluster stores.
type userList struct {
	Users []*pb.MqttUser
	// First and Next are addresses of other pages; empty for none.
	First, Next, Done string
}

// users lists the users.
func (s *Console) users(r *request) error {
	q := r.URL.Query()
	resp, err := pb.NewUserServiceClient(r.conn).ShowUsers(r.Context(), &pb.ShowUsersRequest{Limit: pageRows, PageToken: q.Get("page")})
	if err != nil {
		return err
	}
	p := userList{Users: resp.GetUsers(), Done: done[q.Get("done")]}
	p.First, p.Next = linkPages("users", q.Get("page"), resp.GetNextPageToken())
	s.render(r, http.StatusOK, "users", "Users", p)
	return nil
}

// ruleList is a page of ACL rules: those of one user, or all rules if User is empty.
type ruleList struct {
	User string
	// IsStored: the cluster has a password for the user.
	IsStored          bool
	ClientID          string // the pattern of the user
	Rules             []*pb.AclRule
	First, Next, Done string
}

func (r *request) listRules(page, user string) (ruleList, error) {
	q := r.URL.Query()
	resp, err := pb.NewUserServiceClient(r.conn).ShowRules(r.Context(), &pb.ShowRulesRequest{User: user, Limit: pageRows, PageToken: q.Get("page")})
	p := ruleList{User: user, Rules: resp.GetRules(), Done: done[q.Get("done")]}
	p.First, p.Next = linkPages(page, q.Get("page"), resp.GetNextPageToken(), "name", user)
	return p, err
}

// user shows one user with the user's rules. Another plugin may authenticate a user who only has rules here.
func (s *Console) user(r *request) error {
	user := r.URL.Query().Get("name")
	if user == "" {
		return r.redirect(Path + "users")
	}
	resp, err := pb.NewUserServiceClient(r.conn).ShowUsers(r.Context(), &pb.ShowUsersRequest{Name: user})
	if err != nil {
		return err
	}
	p, err := r.listRules("user", user)
	if err != nil {
		return err
	}
	if p.IsStored = len(resp.GetUsers()) > 0; p.IsStored {
		p.ClientID = resp.GetUsers()[0].GetClientId()
	}
	s.render(r, http.StatusOK, "user", name(user), p)
	return nil
}

// permissionPage has all rules, and the result of an access check.
type permissionPage struct {
	ruleList
	Check      *pb.CheckAccessRequest
	Decision   *pb.CheckAccessResponse
	CheckError string
}

// permissions lists the ACL rules, and checks an access if the query has a topic.
func (s *Console) permissions(r *request) error {
	q := r.URL.Query()
	rules, err := r.listRules("permissions", "")
	if err != nil {
		return err
	}
	check := &pb.CheckAccessRequest{User: q.Get("user"), ClientId: q.Get("client"), Topic: q.Get("topic"), Access: q.Get("access")}
	p := permissionPage{ruleList: rules, Check: check}
	if p.Check.GetTopic() != "" {
		p.Decision, err = pb.NewUserServiceClient(r.conn).CheckAccess(r.Context(), p.Check)
		if p.CheckError, err = separateMistake(err); err != nil {
			return err
		}
	}
	s.render(r, http.StatusOK, "permissions", "Permissions", p)
	return nil
}

// changeResponse is the response of a call that changes users or rules.
type changeResponse interface{ GetReport() *pb.ChangeReport }

// finishChange answers a form that changes users or rules. It returns the error of the API call, or else calls confirm.
// If the call changed nothing, the confirmation says so instead of showing done[doneKey].
func (s *Console) finishChange(r *request, resp changeResponse, err error, backURL, doneKey string) error {
	if err != nil {
		return err
	}
	if !resp.GetReport().GetChanged() {
		doneKey = "unchanged"
	}
	return s.confirm(r, backURL, doneKey, resp.GetReport().GetWarnings())
}

func (s *Console) addUser(r *request) error {
	user := r.formText("name")
	resp, err := pb.NewUserServiceClient(r.conn).AddUser(r.Context(), &pb.AddUserRequest{Name: user, Password: r.PostForm.Get("password")})
	return s.finishChange(r, resp, err, userURL(user), "user-added")
}

func (s *Console) setPassword(r *request) error {
	user := r.formText("name")
	resp, err := pb.NewUserServiceClient(r.conn).SetPassword(r.Context(), &pb.SetPasswordRequest{Name: user, Password: r.PostForm.Get("password")})
	return s.finishChange(r, resp, err, userURL(user), "password-set")
}

func (s *Console) setUser(r *request) error {
	user := r.formText("name")
	resp, err := pb.NewUserServiceClient(r.conn).SetUser(r.Context(), &pb.SetUserRequest{Name: user, ClientId: r.PostForm.Get("client")})
	return s.finishChange(r, resp, err, userURL(user), "user-set")
}

func (s *Console) deleteUser(r *request) error {
	resp, err := pb.NewUserServiceClient(r.conn).DeleteUser(r.Context(), &pb.DeleteUserRequest{Name: r.formText("name")})
	return s.finishChange(r, resp, err, pageURL("users"), "user-deleted")
}

// addRule adds a rule. A rule for all clients needs its own field, so that a forgotten user name cannot open a topic to everyone.
func (s *Console) addRule(r *request) error {
	f := r.PostForm
	resp, err := pb.NewUserServiceClient(r.conn).AddRule(r.Context(), &pb.AddRuleRequest{
		User: r.formText("user"), AllClients: f.Has("all"), Topic: f.Get("topic"), Access: f.Get("access"),
	})
	return s.finishChange(r, resp, err, r.findRulePage(), "rule-added")
}

func (s *Console) deleteRule(r *request) error {
	user := r.formText("user")
	resp, err := pb.NewUserServiceClient(r.conn).DeleteRule(r.Context(), &pb.DeleteRuleRequest{User: user, AllClients: user == "", Topic: r.formText("topic")})
	return s.finishChange(r, resp, err, r.findRulePage(), "rule-deleted")
}

// findRulePage returns the address of the page that has sent the form of a rule.
func (r *request) findRulePage() string {
	if r.PostForm.Get("from") == "user" {
		return userURL(r.formText("user"))
	}
	return pageURL("permissions")
}

func userURL(user string) string { return pageURL("user", "name", user) }

// describeAccess returns the access of a rule in the terms of MQTT.
func describeAccess(access string) string {
	texts := map[string]string{
		"read": "subscribe", "write": "publish", "readwrite": "publish and subscribe", "deny": "none (deny)",
		"deny-read": "deny subscribing", "deny-write": "deny publishing",
		"read,deny-write": "subscribe, deny publishing", "write,deny-read": "publish, deny subscribing",
	}
	if text, ok := texts[access]; ok {
		return text
	}
	return strconv.Quote(access)
}

// DescribeQuotas lists the quotas of a user that differ from the defaults.
func (userList) DescribeQuotas(u *pb.MqttUser) string {
	var own []string
	for _, q := range []struct{ label, value string }{
		{"connections", u.GetMaxConnections()}, {"sessions", u.GetMaxSessions()}, {"messages/s", u.GetMaxMessageRate()},
	} {
		if q.value != "" {
			own = append(own, q.label+": "+q.value)
		}
	}
	return strings.Join(own, ", ")
}
