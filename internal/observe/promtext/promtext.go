// Package promtext writes metrics in the Prometheus text format, for /metrics and for mqadmin.
//
// The Prometheus library writes numbers of a million and more in exponent form, such as 1.209636e+06. VerneMQ
// writes all digits, and tools made for it parse them as integers, so this package rewrites those numbers.
package promtext

import (
	"bytes"
	"io"
	"regexp"
	"strconv"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// Write writes metric families in the given order, and their labels in the given order.
func Write(w io.Writer, families []*dto.MetricFamily) error {
	var text, out bytes.Buffer
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&text, f); err != nil {
			return err
		}
	}
	for line := range bytes.Lines(text.Bytes()) {
		out.Write(ToDigits(line))
	}
	_, err := out.WriteTo(w)
	return err
}

// exponentForm finds the value of a sample, and the bound of a bucket.
var exponentForm = regexp.MustCompile(`(?: |,le=")(-?[\d.]+e\+\d+)(?:\n|"\})`)

// ToDigits returns a line without numbers in exponent form.
func ToDigits(line []byte) []byte {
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
