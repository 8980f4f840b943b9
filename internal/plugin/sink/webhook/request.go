package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// maxMetadataSize limits the headers that come from a message. Servers refuse larger ones, some by closing the connection,
// which would look like an outage. The format json has no such limit.
const maxMetadataSize = 32 << 10

// encodeJob returns the headers and the body of the request for a job.
func (e *endpoint) encodeJob(job *sink.Job, now time.Time) (http.Header, []byte, error) {
	header, body := http.Header{"Content-Type": {"application/json"}}, job.Payload
	var err error
	if e.format == jsonFormat {
		body, err = sink.EncodeJSON(job)
	} else {
		header, err = describeInHeaders(job)
	}
	if err != nil {
		return nil, nil, err
	}
	maps.Copy(header, e.header)
	timestamp := strconv.FormatInt(now.Unix(), 10)
	header.Set("Webhook-Id", job.ID)
	header.Set("Webhook-Timestamp", timestamp)
	if len(e.keys) > 0 {
		header.Set("Webhook-Signature", e.signRequest(job.ID, timestamp, body))
	}
	return header, body, nil
}

// signRequest returns one signature for each key, so that the service can replace its key at any time.
func (e *endpoint) signRequest(id, timestamp string, body []byte) string {
	signatures := make([]string, len(e.keys))
	for i, key := range e.keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}

// describeInHeaders puts the publisher's texts only into values, and percent-encodes them.
func describeInHeaders(job *sink.Job) (http.Header, error) {
	header := http.Header{
		"Content-Type":     {chooseContentType(job)},
		"Mqtt-Topic":       {strings.ReplaceAll(escape(job.Topic), "%2F", "/")},
		"Mqtt-Client-Id":   {escape(job.ClientID)},
		"Mqtt-Qos":         {strconv.Itoa(int(job.QoS))},
		"Mqtt-Received-At": {job.ReceivedAt.UTC().Format(time.RFC3339Nano)},
		"Mqtt-Attempt":     {strconv.Itoa(job.Attempt)},
	}
	if properties := job.Properties.User; len(properties) > 0 {
		pairs := make([]string, len(properties))
		for i, p := range properties {
			pairs[i] = escape(p.Name) + "=" + escape(p.Value)
		}
		header.Set("Mqtt-User-Properties", strings.Join(pairs, "&"))
	}
	size := 0
	for _, values := range header {
		size += len(values[0])
	}
	if size > maxMetadataSize && job.Properties.HasOrigin() {
		return describeInHeaders(job.WithoutOrigin())
	}
	if size > maxMetadataSize {
		return nil, fmt.Errorf("the topic and the properties need %d bytes of headers, and the limit is %d: set body=json for the sink", size, maxMetadataSize)
	}
	return header, nil
}

// escape encodes a text so that the decoders for paths and for queries both restore it.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// chooseContentType uses the publisher's content type if that is a media type.
func chooseContentType(job *sink.Job) string {
	declared := job.Properties.ContentType
	mediaType, _, err := mime.ParseMediaType(declared)
	switch {
	case err == nil && strings.Contains(mediaType, "/") && httpguts.ValidHeaderFieldValue(declared):
		return declared
	case utf8.Valid(job.Payload) && json.Valid(job.Payload):
		return "application/json"
	}
	return "application/octet-stream"
}
