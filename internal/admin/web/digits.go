package web

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/observe/promtext"
)

// withDigits applies promtext.ToDigits to a response in the text format.
// It also compresses the answer, which next must not do.
func withDigits(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page := &bufferedPage{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(page, r)
		var out io.Writer = w
		if acceptsGzip(r) {
			w.Header().Set("Content-Encoding", "gzip")
			zipped := gzip.NewWriter(w)
			defer zipped.Close() //nolint:errcheck // fails when the caller has left
			out = zipped
		}
		w.WriteHeader(page.status)
		if !strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") {
			out.Write(page.body.Bytes())
			return
		}
		for line := range bytes.Lines(page.body.Bytes()) {
			out.Write(promtext.ToDigits(line))
		}
	})
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if name, weight, _ := strings.Cut(strings.TrimSpace(coding), ";"); name == "gzip" {
			q, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(weight), "q="), 64)
			return err != nil || q > 0
		}
	}
	return false
}

// bufferedPage keeps the status and body of an answer.
type bufferedPage struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

// WriteHeader implements http.ResponseWriter.
func (p *bufferedPage) WriteHeader(status int) { p.status = status }

// Write implements http.ResponseWriter.
func (p *bufferedPage) Write(b []byte) (int, error) { return p.body.Write(b) }
