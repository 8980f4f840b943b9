package logins

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
)

// documents is the collection vmq_acl_auth of MongoDB.
type documents struct{ db *dbpool.Mongo }

func openDocuments(d Database) (*documents, error) {
	db, err := dbpool.OpenMongo(d.Settings)
	return &documents{db}, err
}

func (m *documents) close() { m.db.Close() }

func (m *documents) find(ctx context.Context, c *hook.Client, _ int) ([]row, error) {
	for _, id := range []string{c.ID.ClientID, anyClient} {
		doc, err := m.db.FindOne(ctx, "vmq_acl_auth", map[string]any{"mountpoint": c.ID.Mountpoint, "client_id": id, "username": c.Username}, nil)
		if err != nil {
			return nil, err
		}
		if doc != nil {
			hash, _ := doc["passhash"].(string)
			return []row{{hash: hash, publish: toJSON(doc["publish_acl"]), subscribe: toJSON(doc["subscribe_acl"])}}, nil
		}
	}
	return nil, nil
}

// toJSON returns the text of a list, empty if there is none.
func toJSON(v any) string {
	if v == nil {
		return ""
	}
	text, err := json.Marshal(v)
	if err != nil {
		return "a value that cannot be represented in JSON"
	}
	return string(text)
}

// keys are those of Redis: ["mountpoint","client","user"].
type keys struct{ db *dbpool.Redis }

func openKeys(d Database) (*keys, error) {
	db, err := dbpool.OpenRedis(d.Settings)
	return &keys{db}, err
}

func (k *keys) close() { k.db.Close() }

func (k *keys) find(ctx context.Context, c *hook.Client, _ int) ([]row, error) {
	for _, id := range []string{c.ID.ClientID, anyClient} {
		value, err := k.db.Do(ctx, "GET", keyOf(c.ID.Mountpoint, id, c.Username))
		if err != nil {
			return nil, err
		}
		text, ok := value.(string)
		if !ok {
			continue
		}
		var v struct {
			Hash      string          `json:"passhash"`
			Publish   json.RawMessage `json:"publish_acl"`
			Subscribe json.RawMessage `json:"subscribe_acl"`
		}
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			return []row{{invalid: fmt.Errorf("%w: the value that is stored under the client's key is not valid JSON: %w", errRow, err)}}, nil
		}
		return []row{{hash: v.Hash, publish: string(v.Publish), subscribe: string(v.Subscribe)}}, nil
	}
	return nil, nil
}

// keyOf writes the list as VerneMQ's scripts do: without blanks, and with "&", "<" and ">"
// as they are.
func keyOf(parts ...string) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(parts) // texts can always be written
	return strings.TrimSuffix(b.String(), "\n")
}
