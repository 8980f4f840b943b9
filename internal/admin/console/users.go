package console

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
)

// userList is a page of the users that the cluster stores.
type userList struct {
	Users []*pb.MqttUser
	// First and Next are addresses of other pages; empty for none.
	First, Next string
}

// users lists the users.
func (s *Console) users(r *request) error {
	q := r.URL.Query()
	resp, err := pb.NewUserServiceClient(r.conn).ShowUsers(r.Context(), &pb.ShowUsersRequest{Limit: pageRows, PageToken: q.Get("page")})
	if err != nil {
		return err
	}
	p := userList{Users: resp.GetUsers()}
	p.First, p.Next = linkPages("users", q.Get("page"), resp.GetNextPageToken())
	s.render(r, http.StatusOK, "users", "Users", p)
	return nil
}

// ruleList is a page of ACL rules: those of one user, or all rules if User is empty.
type ruleList struct {
	User string
	// IsStored: the cluster has a password for the user.
	IsStored    bool
	ClientID    string // the pattern of the user
	Rules       []*pb.AclRule
	First, Next string
}

func (r *request) listRules(page, user string) (ruleList, error) {
	q := r.URL.Query()
	resp, err := pb.NewUserServiceClient(r.conn).ShowRules(r.Context(), &pb.ShowRulesRequest{User: user, Limit: pageRows, PageToken: q.Get("page")})
	p := ruleList{User: user, Rules: resp.GetRules()}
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
	s.render(r, http.StatusOK, "user", display.Name(user), p)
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
	check := &pb.CheckAccessRequest{User: r.queryText("user"), ClientId: r.queryText("client"), Topic: r.queryText("topic"), Access: q.Get("access")}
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

func addUser(r *request) (any, error) {
	r.next = userURL(r.formText("name"))
	return pb.NewUserServiceClient(r.conn).AddUser(r.Context(), &pb.AddUserRequest{Name: r.formText("name"), Password: r.PostForm.Get("password")})
}

func setPassword(r *request) (any, error) {
	return pb.NewUserServiceClient(r.conn).SetPassword(r.Context(), &pb.SetPasswordRequest{Name: r.formText("name"), Password: r.PostForm.Get("password")})
}

func setUser(r *request) (any, error) {
	return pb.NewUserServiceClient(r.conn).SetUser(r.Context(), &pb.SetUserRequest{Name: r.formText("name"), ClientId: r.formText("client_id")})
}

func deleteUser(r *request) (any, error) {
	r.next = pageURL("users")
	return pb.NewUserServiceClient(r.conn).DeleteUser(r.Context(), &pb.DeleteUserRequest{Name: r.formText("name")})
}

// addRule adds a rule. A rule for all clients needs its own field, so that a forgotten user name cannot open a topic to everyone.
func addRule(r *request) (any, error) {
	return pb.NewUserServiceClient(r.conn).AddRule(r.Context(), &pb.AddRuleRequest{
		User: r.formText("user"), AllClients: r.PostForm.Has("all"), Topic: r.formText("topic"), Access: r.formText("access"),
	})
}

func deleteRule(r *request) (any, error) {
	user := r.formText("user")
	return pb.NewUserServiceClient(r.conn).DeleteRule(r.Context(), &pb.DeleteRuleRequest{User: user, AllClients: user == "", Topic: r.formText("topic")})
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
