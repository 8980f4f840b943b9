package logins

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"weak"

	"github.com/mqadmin/mqadmin/internal/plugin/rights"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// acls has the ACLs in use. Rows with the same text share one: a fleet of devices often has
// a single row.
type acls struct {
	mu     sync.Mutex // guards byText
	byText map[[sha256.Size]byte]weak.Pointer[rights.ACL]
}

func newACLs() *acls { return &acls{byText: map[[sha256.Size]byte]weak.Pointer[rights.ACL]{}} }

// parse returns the ACL of a row. It is valid beside an error, which names its unusable parts.
func (a *acls) parse(publish, subscribe string, version byte) (*rights.ACL, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "%t %d %s%s", version == 5, len(publish), publish, subscribe))
	a.mu.Lock()
	acl := a.byText[key].Value()
	a.mu.Unlock()
	if acl != nil {
		return acl, nil
	}
	publishACL, err1 := parseColumn("publish_acl", publish)
	subscribeACL, err2 := parseColumn("subscribe_acl", subscribe)
	acl, err := rights.Parse(publishACL, subscribeACL, version)
	if err = errors.Join(err1, err2, err); err != nil {
		return acl, err // the error is logged for each client
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.byText[key] = weak.Make(acl)
	runtime.AddCleanup(acl, a.forget, key)
	return acl, nil
}

// forget removes an ACL without users, unless it has been read again.
func (a *acls) forget(key [sha256.Size]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byText[key].Value() == nil {
		delete(a.byText, key)
	}
}

// parseColumn reads one column. NULL, an empty text, null and {}, which is how scripts write an
// empty list, give no rights.
func parseColumn(column, text string) ([]any, error) {
	if text == "" {
		return nil, nil
	}
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		return nil, fmt.Errorf("%s is not valid JSON: %w", column, err)
	}
	switch v := v.(type) {
	case []any:
		return v, nil
	case nil:
		return nil, nil
	case vernemq.Table:
		if len(v) == 0 {
			return nil, nil
		}
	}
	return nil, fmt.Errorf(`%s: expected a list such as [{"pattern": "a/#"}]`, column)
}
