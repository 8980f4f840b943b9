package sso

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"

	"golang.org/x/time/rate"
)

// maxKeysSize limits the provider's list of keys, in bytes.
const maxKeysSize = 1 << 20

// keyTransport fetches the provider's keys, and answers with the last ones while the provider is down.
type keyTransport struct {
	next http.RoundTripper
	// limiter keeps forged tokens from flooding the provider, because each one makes the verifier ask for the current keys.
	limiter *rate.Limiter

	mu sync.Mutex // guards the fields below
	// last is the last list of keys, or nil. isStale says that a later request has failed.
	last    []byte
	isStale bool
}

// RoundTrip implements http.RoundTripper.
func (t *keyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	keys, err := t.fetch(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isStale = err != nil; !t.isStale {
		t.last = keys
	} else if t.last == nil {
		return nil, err
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(t.last)), Request: r}, nil
}

func (t *keyTransport) fetch(r *http.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	if err := t.limiter.Wait(ctx); err != nil {
		return nil, err
	}
	resp, err := t.next.RoundTrip(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	keys, err := io.ReadAll(io.LimitReader(resp.Body, maxKeysSize))
	if err == nil && (resp.StatusCode != http.StatusOK || !json.Valid(keys)) {
		err = fmt.Errorf("the answer with the status %s has no keys", resp.Status)
	}
	return keys, err
}

// mayLackKeys reports whether the provider may have a key that this node could not fetch.
func (t *keyTransport) mayLackKeys() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isStale
}
