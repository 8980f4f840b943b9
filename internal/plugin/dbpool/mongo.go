package dbpool

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/topology"
)

// MongoSettings are those that other databases do not have.
type MongoSettings struct {
	// SRV is the host name of an SRV record, which replaces host and port.
	SRV string
	// PlainSRV turns off the TLS that an SRV record implies.
	PlainSRV bool
	// AuthSource is the database that has the user.
	AuthSource string
	// ReadPreference is one of MongoDB's names, such as primaryPreferred.
	ReadPreference string
	// Unsafe writes are not acknowledged.
	Unsafe bool
}

// selectionTimeout is how long a call waits for a server that has not been reached yet.
const selectionTimeout = 2 * time.Second

// Mongo is a pool of connections to MongoDB.
type Mongo struct {
	link     *link
	options  *options.ClientOptions
	srvURI   string // empty without an SRV record
	database string

	mu     sync.Mutex    // guards the fields below
	client *mongo.Client // nil before the first call
	closed bool
}

// OpenMongo returns a pool without connections. Without an SRV record only the given host is used,
// whatever replica set it belongs to.
func OpenMongo(s Settings) (*Mongo, error) {
	o := options.Client().SetMaxPoolSize(uint64(s.poolSize()) + maxProbes).SetMaxConnIdleTime(idleTime).SetAppName("mqadmin").
		SetServerSelectionTimeout(min(s.timeout(), selectionTimeout)).SetConnectTimeout(s.timeout()).
		SetServerMonitoringMode("poll") // one connection instead of two
	if s.Mongo.SRV == "" {
		o.SetHosts([]string{s.Address()}).SetDirect(true)
	}
	if s.User != "" {
		o.SetAuth(options.Credential{Username: s.User, Password: s.Password.Reveal(), AuthSource: s.Mongo.AuthSource})
	}
	if s.Mongo.ReadPreference != "" {
		mode, err := readpref.ModeFromString(s.Mongo.ReadPreference)
		if err != nil {
			return nil, err
		}
		preference, err := readpref.New(mode)
		if err != nil {
			return nil, err
		}
		o.SetReadPreference(preference)
	}
	if s.Mongo.Unsafe {
		o.SetWriteConcern(writeconcern.Unacknowledged())
	}
	if s.TLS != nil {
		o.SetTLSConfig(s.TLS) // the driver adds the name of the host
	}
	if s.Database == "" {
		return nil, errors.New("the database name is missing")
	}
	m := &Mongo{options: o, database: s.Database}
	if s.Mongo.SRV != "" {
		m.srvURI = "mongodb+srv://" + s.Mongo.SRV
		if s.Mongo.PlainSRV {
			m.srvURI += "/?tls=false"
		}
	}
	m.link = newLink(s, func(ctx context.Context) error {
		db, err := m.db()
		if err != nil {
			return err
		}
		return db.Client().Ping(ctx, nil)
	}, explainMongo)
	return m, nil
}

// db returns the database. An SRV record is asked for at the first call, and again until
// there is an answer.
func (m *Mongo) db() (*mongo.Database, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, errClosed
	}
	if m.client == nil {
		client, err := mongo.Connect(m.resolveOptions())
		if err != nil {
			return nil, &Error{Kind: Away, Err: err}
		}
		m.client = client
	}
	return m.client.Database(m.database), nil
}

// resolveOptions returns the options of the client, with the servers of the SRV record if there is one.
func (m *Mongo) resolveOptions() *options.ClientOptions {
	if m.srvURI == "" {
		return m.options
	}
	return options.MergeClientOptions(options.Client().ApplyURI(m.srvURI), m.options)
}

// withCollection calls a function with a collection as soon as a connection is available.
func (m *Mongo) withCollection(ctx context.Context, name string, call func(context.Context, *mongo.Collection) error) error {
	return m.link.do(ctx, func(ctx context.Context) error {
		db, err := m.db()
		if err != nil {
			return err
		}
		return call(ctx, db.Collection(name))
	})
}

// Close ends all connections.
func (m *Mongo) Close() {
	m.link.close()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	if m.client != nil {
		ctx, cancel := context.WithTimeout(context.Background(), m.link.timeout)
		defer cancel()
		_ = m.client.Disconnect(ctx) // nothing is written that could be lost
	}
}

// FindOne returns the first document that has the given fields, nil if there is none.
// Its objects are map[string]any, its lists []any.
func (m *Mongo) FindOne(ctx context.Context, collection string, fields, projection map[string]any) (map[string]any, error) {
	var out map[string]any
	err := m.withCollection(ctx, collection, func(ctx context.Context, c *mongo.Collection) error {
		var doc bson.M
		err := c.FindOne(ctx, orAll(fields), options.FindOne().SetProjection(projection)).Decode(&doc)
		if errors.Is(err, mongo.ErrNoDocuments) {
			return nil
		}
		if err != nil {
			return err
		}
		out = toPlainValue(doc).(map[string]any)
		return nil
	})
	return out, err
}

// Find returns at most limit documents that have the given fields.
func (m *Mongo) Find(ctx context.Context, collection string, fields, projection map[string]any, limit int) ([]map[string]any, error) {
	var out []map[string]any
	err := m.withCollection(ctx, collection, func(ctx context.Context, c *mongo.Collection) error {
		cursor, err := c.Find(ctx, orAll(fields), options.Find().SetProjection(projection).SetLimit(int64(limit)))
		if err != nil {
			return err
		}
		var docs []bson.M
		if err := cursor.All(ctx, &docs); err != nil {
			return err
		}
		for _, doc := range docs {
			out = append(out, toPlainValue(doc).(map[string]any))
		}
		return nil
	})
	return out, err
}

// Insert adds documents to a collection and returns their ids.
func (m *Mongo) Insert(ctx context.Context, collection string, documents ...map[string]any) (ids []any, err error) {
	err = m.withCollection(ctx, collection, func(ctx context.Context, c *mongo.Collection) error {
		r, err := c.InsertMany(ctx, documents)
		if err == nil {
			ids = r.InsertedIDs
		}
		return err
	})
	return ids, err
}

// Update sets fields of the first document that fits.
func (m *Mongo) Update(ctx context.Context, collection string, fields, set map[string]any) error {
	return m.withCollection(ctx, collection, func(ctx context.Context, c *mongo.Collection) error {
		_, err := c.UpdateOne(ctx, orAll(fields), bson.M{"$set": set})
		return err
	})
}

// Delete removes all documents that fit.
func (m *Mongo) Delete(ctx context.Context, collection string, fields map[string]any) error {
	return m.withCollection(ctx, collection, func(ctx context.Context, c *mongo.Collection) error {
		_, err := c.DeleteMany(ctx, orAll(fields))
		return err
	})
}

// orAll turns a nil filter into one that matches every document.
func orAll(fields map[string]any) map[string]any {
	if fields == nil {
		return map[string]any{}
	}
	return fields
}

// toPlainValue replaces the driver's types for objects and lists.
func toPlainValue(v any) any {
	switch v := v.(type) {
	case bson.M:
		out := make(map[string]any, len(v))
		for k, item := range v {
			out[k] = toPlainValue(item)
		}
		return out
	case bson.D:
		out := make(map[string]any, len(v))
		for _, e := range v {
			out[e.Key] = toPlainValue(e.Value)
		}
		return out
	case bson.A:
		out := make([]any, len(v))
		for i, item := range v {
			out[i] = toPlainValue(item)
		}
		return out
	case int32:
		return int64(v)
	}
	return v
}

// explainMongo knows the error codes.
func explainMongo(err error) *Error {
	const authenticationFailed, unauthorized, timeLimit = 18, 13, 50
	var s mongo.ServerError
	var selection topology.ServerSelectionError
	switch {
	case errors.As(err, &selection):
		if last := lastError(selection); last != nil {
			err = fmt.Errorf("%w: %w", err, last)
		}
		return &Error{Kind: Away, Err: err}
	case errors.As(err, &s) && s.HasErrorCode(authenticationFailed):
		return &Error{Kind: Credentials, Err: err}
	case errors.As(err, &s) && s.HasErrorCode(unauthorized):
		return &Error{Kind: Forbidden, Err: err}
	case errors.As(err, &s) && s.HasErrorCode(timeLimit):
		return &Error{Kind: Slow, Err: err}
	case mongo.IsTimeout(err):
		return &Error{Kind: Slow, Err: err}
	case mongo.IsNetworkError(err):
		return &Error{Kind: Away, Err: err}
	case errors.As(err, &s):
		return &Error{Kind: Failed, Err: err}
	}
	return nil
}

// lastError returns the last error of the driver while it selected a server.
func lastError(e topology.ServerSelectionError) error {
	for _, s := range e.Desc.Servers {
		if s.LastError != nil {
			return s.LastError
		}
	}
	return nil
}
