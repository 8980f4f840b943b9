package web

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// withDigits rewrites the text of Prometheus' library, which prints 1.209636e+06 from a million on. VerneMQ
// prints digits, and tools for it parse them as integers. It also compresses the answer, which next must not do.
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
			out.Write(toDigits(line))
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

// exponentForm finds the value of a sample, and the bound of a bucket.
var exponentForm = regexp.MustCompile(`(?: |,le=")(-?[\d.]+e\+\d+)(?:\n|"\})`)

// toDigits returns a line without numbers in exponent form.
func toDigits(line []byte) []byte {
	if line[0] == '#' || !bytes.Contains(line, []byte("e+")) {
		return line
	}
	var out []byte
	from := 0
	for _, match := range exponentForm.FindAllSubmatchIndex(line, -1) {
		if n, err := strconv.ParseFloat(string(line[match[2]:match[3]]), 64); err == nil {
			out = strconv.AppendFloat(append(out, line[from:match[2]]...), n, 'f', -1, 64)
			from = match[3]
		}
	}
	return append(out, line[from:]...)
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
