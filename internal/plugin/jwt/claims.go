package jwt

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// FindClaim finds a claim by its name, or else by a path: realm_access.roles.
func FindClaim(claims map[string]any, path string) (any, bool) {
	if v, ok := claims[path]; ok {
		return v, v != nil
	}
	for i, r := range path {
		if r != '.' {
			continue
		}
		if inner, ok := claims[path[:i]].(map[string]any); ok {
			if v, ok := FindClaim(inner, path[i+1:]); ok {
				return v, true
			}
		}
	}
	return nil, false
}

// textClaim returns a claim that is a name: a string or a number.
func textClaim(claims map[string]any, path string) (string, error) {
	v, ok := FindClaim(claims, path)
	if !ok {
		return "", fmt.Errorf("the token has no claim %s", path)
	}
	var text string
	switch v := v.(type) {
	case string:
		text = v
	case json.Number:
		text = v.String()
	default:
		return "", fmt.Errorf("the claim %s of the token is not a string", path)
	}
	if text == "" || strings.ContainsRune(text, 0) {
		return "", fmt.Errorf("the claim %s of the token is empty or contains a NUL character", path)
	}
	return text, nil
}

// template is a pattern of the settings. Levels %{claim} stand for claims of the token.
type template struct{ levels []string }

// templateLevel matches the first level of a template. The name of a claim may be a URL, with slashes.
var templateLevel = regexp.MustCompile(`^(%\{[^{}]*\})?[^/]*`)

// parseTemplate reads a pattern. The placeholders are whole levels, as in ACL files.
func parseTemplate(pattern string) (template, error) {
	var t template
	var example []string // the levels with a name in the place of each claim
	for rest, more := pattern, true; more; {
		level := templateLevel.FindString(rest)
		rest, more = strings.CutPrefix(rest[len(level):], "/")
		t.levels = append(t.levels, level)
		if name, ok := claimLevel(level); ok && name != "" {
			level = "name"
		}
		if strings.Contains(level, "%{") {
			return t, fmt.Errorf("pattern %q: %%{claim} must be a whole topic level", pattern)
		}
		example = append(example, level)
	}
	if err := topic.ValidateFilter(strings.Join(example, "/"), 0); err != nil {
		return t, fmt.Errorf("pattern %q: %w", pattern, err)
	}
	return t, nil
}

// claimLevel returns the name of the claim that a level stands for.
func claimLevel(level string) (name string, ok bool) {
	rest, ok := strings.CutPrefix(level, "%{")
	if !ok || !strings.HasSuffix(rest, "}") {
		return "", false
	}
	return rest[:len(rest)-1], true
}

// fill inserts the claims. If the token lacks a claim, or its value would be more than a name, the
// template grants nothing: a tenant named "+" or "$share" must not get the topics of all tenants.
func (t *template) fill(claims map[string]any) (pattern string, ok bool) {
	levels := slices.Clone(t.levels)
	first := 0 // the first level of the topic
	switch levels[0] {
	case "$share":
		first = 2
	case "$queue":
		first = 1
	}
	for i, level := range levels {
		name, ok := claimLevel(level)
		if !ok {
			continue
		}
		text, err := textClaim(claims, name)
		if err != nil || strings.ContainsAny(text, "+#/") || slices.Contains(placeholders, text) || i == first && text[0] == '$' {
			return "", false
		}
		levels[i] = text
	}
	return strings.Join(levels, "/"), true
}

// placeholders are the levels of patterns that stand for user, client id and mountpoint.
var placeholders = []string{"%u", "%c", "%m", "${username}", "${clientid}"}

// collectGrants collects the ACL entries from the token and the settings. It returns nil if there are none.
func collectGrants(claims map[string]any, names []string, templates []template) ([]any, error) {
	var out []any
	for _, name := range names {
		v, ok := FindClaim(claims, name)
		if !ok {
			continue
		}
		if out == nil {
			out = []any{}
		}
		switch v := v.(type) {
		case string: // as in scope: separated by blanks
			for pattern := range strings.FieldsSeq(v) {
				out = append(out, newACLEntry(pattern))
			}
		case []any:
			for _, e := range v {
				if pattern, ok := e.(string); ok {
					out = append(out, newACLEntry(pattern))
					continue
				}
				out = append(out, convertNumbers(e))
			}
		default:
			return nil, fmt.Errorf("the claim %s of the token is not a list of topic patterns", name)
		}
	}
	for i := range templates {
		if out == nil {
			out = []any{}
		}
		if pattern, ok := templates[i].fill(claims); ok {
			out = append(out, newACLEntry(pattern))
		}
	}
	return out, nil
}

// newACLEntry converts a topic pattern to an entry of a VerneMQ ACL. It also accepts EMQX's ${username} and ${clientid}
// for %u and %c.
func newACLEntry(pattern string) any {
	if strings.Contains(pattern, "${") {
		levels := strings.Split(pattern, "/")
		for i, level := range levels {
			switch level {
			case "${username}":
				levels[i] = "%u"
			case "${clientid}":
				levels[i] = "%c"
			}
		}
		pattern = strings.Join(levels, "/")
	}
	return map[string]any{"pattern": pattern}
}

// convertNumbers turns the numbers of an entry into float64.
func convertNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		f, _ := v.Float64() // larger values exceed every limit
		return f
	case []any:
		for i := range v {
			v[i] = convertNumbers(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = convertNumbers(v[k])
		}
	}
	return v
}

// grant notes the patterns of topics that the token and the settings give a client. If
// neither gives any, other plugins decide.
func (p *Plugin) grant(ctx context.Context, s *rules, c *hook.Client, claims proof) *refusal {
	publish, err := collectGrants(claims, s.publishClaims, s.publish)
	if err != nil {
		return refuse("%v", err)
	}
	subscribe, err := collectGrants(claims, s.subscribeClaims, s.subscribe)
	if err != nil {
		return refuse("%v", err)
	}
	if publish == nil && subscribe == nil {
		if _, renewed := p.rights.Lookup(c); !renewed {
			return nil
		} // else the former token's rights end
	}
	if n := len(publish) + len(subscribe); n > s.MaxPatterns {
		return refuse("the token has %d topic patterns, more than vmq_jwt.max_patterns (%d)", n, s.MaxPatterns)
	}
	acl, err := rights.Parse(publish, subscribe, c.Version)
	if err != nil {
		return refuse("a topic pattern in the token is invalid: %v", err)
	}
	p.rights.Insert(ctx, c, rights.Entry{ACL: acl, Username: c.Username, HasUsername: c.HasUsername, Since: time.Now()})
	return nil
}

// AuthOnPublish allows the message if the client's token does. Otherwise another plugin may allow
// it.
func (p *Plugin) AuthOnPublish(ctx context.Context, m *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	changes, res := p.rights.AuthOnPublish(ctx, m)
	if res.Verdict == hook.Refuse {
		return nil, hook.Pass().Because(notGranted)
	}
	return changes, res
}

// AuthOnSubscribe allows the filters if the client's token allows all of them. Otherwise the chain
// calls all plugins for each filter.
func (p *Plugin) AuthOnSubscribe(ctx context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	changes, res := p.rights.AuthOnSubscribe(ctx, s)
	if res.Verdict == hook.Next && s.Client.Connection == nil && p.rules.Load().canGrantSubscriptions() {
		return nil, hook.Pass().Because("the client is offline, so the permissions in its token are unknown").AsUndecided()
	}
	refused := func(t hook.TopicModifier) bool { return t.Refuse != 0 }
	if res.Verdict == hook.Refuse || changes != nil && slices.ContainsFunc(changes.Topics, refused) {
		return nil, hook.Pass().Because(notGranted)
	}
	return changes, res
}

// canGrantSubscriptions reports whether the settings let a token give the right to subscribe.
func (r *rules) canGrantSubscriptions() bool { return len(r.subscribeClaims)+len(r.subscribe) > 0 }

const notGranted = "neither the client's token nor another plugin allows this operation"
