package rollout

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const requestTimeout = 10 * time.Second

// errRefused marks an answer that repeating the request does not change, as after "helm uninstall".
var errRefused = errors.New("refused by the Kubernetes API")

// Client reads and scales the StatefulSets of one namespace. These two requests do not justify the size of client-go.
type Client struct {
	sets      *url.URL
	tokenFile string
	transport http.RoundTripper
}

// NewClient returns a client for the API server at host:port. The directory has the files that Kubernetes mounts for a service account.
func NewClient(address, accountDir string) (*Client, error) {
	namespace, err := os.ReadFile(filepath.Join(accountDir, "namespace"))
	if err != nil {
		return nil, fmt.Errorf("reading the service account: %w", err)
	}
	caFile := filepath.Join(accountDir, "ca.crt")
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("reading the service account: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s contains no certificate", caFile)
	}
	return &Client{
		sets:      &url.URL{Scheme: "https", Host: address, Path: "/apis/apps/v1/namespaces/" + strings.TrimSpace(string(namespace)) + "/statefulsets"},
		tokenFile: filepath.Join(accountDir, "token"),
		transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
	}, nil
}

func (c *Client) readSet(ctx context.Context, name string) (set statefulSet, err error) {
	if err := c.call(ctx, http.MethodGet, name, nil, &set); err != nil {
		return set, fmt.Errorf("reading the StatefulSet %s: %w", name, err)
	}
	return set, nil
}

// scaleSet fails if the StatefulSet has changed since it was read.
func (c *Client) scaleSet(ctx context.Context, set statefulSet, replicas int) error {
	name := set.Metadata.Name
	body := fmt.Appendf(nil, `{"metadata": {"name": %q, "resourceVersion": %q}, "spec": {"replicas": %d}}`, name, set.Metadata.ResourceVersion, replicas)
	if err := c.call(ctx, http.MethodPut, name+"/scale", body, &struct{}{}); err != nil {
		return fmt.Errorf("scaling the StatefulSet %s to %d: %w", name, replicas, err)
	}
	return nil
}

func (c *Client) call(ctx context.Context, method, path string, body []byte, result any) error {
	token, err := os.ReadFile(c.tokenFile) // Kubernetes replaces it before it expires
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, c.sets.JoinPath(path).String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.transport.RoundTrip(req) // uses no proxy, and follows no redirect
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusOK {
		return json.Unmarshal(text, result)
	}
	var status struct{ Message string }
	_ = json.Unmarshal(text, &status) // the status code is the failure either way
	err = fmt.Errorf("status %d: %s", resp.StatusCode, status.Message)
	if slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}, resp.StatusCode) {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}
