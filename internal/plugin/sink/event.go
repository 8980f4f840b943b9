package sink

import (
	"encoding/json"
	"time"
	"unicode/utf8"
)

// EncodeJSON returns a job with its metadata, for a sink with body=json.
func EncodeJSON(job *Job) ([]byte, error) { return json.Marshal(newEvent(job)) }

// event is the body in the format json. It has the structure that Standard Webhooks recommends.
type event struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      eventData `json:"data"`
}

type eventData struct {
	ID       string `json:"id"`
	Topic    string `json:"topic"`
	QoS      byte   `json:"qos"`
	ClientID string `json:"client_id"`
	// Payload is set if the payload is UTF-8, and PayloadBase64 otherwise.
	Payload         *string        `json:"payload,omitempty"`
	PayloadBase64   []byte         `json:"payload_base64,omitempty"`
	ContentType     string         `json:"content_type,omitempty"`
	ResponseTopic   string         `json:"response_topic,omitempty"`
	CorrelationData []byte         `json:"correlation_data_base64,omitempty"`
	UserProperties  []userProperty `json:"user_properties,omitempty"`
}

type userProperty struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

func newEvent(job *Job) event {
	p := &job.Properties
	data := eventData{
		ID: job.ID, Topic: job.Topic, QoS: job.QoS, ClientID: job.ClientID,
		ContentType: p.ContentType, ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData,
	}
	if utf8.Valid(job.Payload) {
		data.Payload = new(string(job.Payload))
	} else {
		data.PayloadBase64 = job.Payload
	}
	for _, u := range p.User {
		data.UserProperties = append(data.UserProperties, userProperty(u))
	}
	return event{Type: "mqtt.message", Timestamp: job.ReceivedAt.UTC(), Data: data}
}
