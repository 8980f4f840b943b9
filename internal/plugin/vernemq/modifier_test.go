package vernemq

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// table reads JSON as a webhook's answer comes.
func table(t *testing.T, s string) Table {
	t.Helper()
	var out Table
	if err := json.Unmarshal([]byte(s), &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func list(t *testing.T, s string) []any { return table(t, `{"l":`+s+`}`)["l"].([]any) }

func TestRegister(t *testing.T) {
	all := table(t, `{"client_id":"c","mountpoint":"m","username":"u","clean_session":true,"max_message_size":1000.4,
		"max_connection_lifetime":60,"max_message_rate":5,"max_inflight_messages":7,"retry_interval":1500,"upgrade_qos":true,
		"shared_subscription_policy":"random","max_online_messages":-1,"max_offline_messages":9,"queue_type":"lifo",
		"max_drain_time":20,"max_msgs_per_drain_step":3,"allow_register":true,"allow_publish":false,"allow_subscribe":true,
		"allow_unsubscribe":false}`)
	want := &hook.RegisterModifiers{
		SubscriberID: &message.SessionID{Mountpoint: "m", ClientID: "c"}, Username: new("u"), CleanStart: new(true),
		MaxMessageSize: new(1000), MaxConnectionLifetime: new(time.Minute), MaxMessageRate: new(5),
		MaxInflightMessages: new(7), RetryInterval: new(1500 * time.Millisecond), UpgradeQoS: new(true),
		SharedSubscriptionPolicy: new("random"), MaxOnlineMessages: new(-1), MaxOfflineMessages: new(9), QueueType: new("lifo"),
		MaxDrainTime: new(20 * time.Millisecond), MaxMsgsPerDrainStep: new(3),
		AllowRegister: new(true), AllowPublish: new(false), AllowSubscribe: new(true), AllowUnsubscribe: new(false),
	}
	got, err := ParseRegister(all, 4, Format{})
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Errorf("MQTT 3: %v\n%s", err, d)
	}
	all["properties"] = table(t, `{"p_user_property":[{"val":"Yg==","key":"YQ=="}],"p_session_expiry_interval":3600}`)
	want.CleanStart, want.MaxInflightMessages, want.RetryInterval = nil, nil, nil
	want.User, want.SessionExpiry = []message.UserProperty{{Name: "a", Value: "b"}}, new(uint32(3600))
	got, err = ParseRegister(all, 5, Format{Base64: true})
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Errorf("MQTT 5: %v\n%s", err, d)
	}
}

func TestMessages(t *testing.T) {
	answer := table(t, `{"topic":"a/b","payload":"aGk=","qos":1,"retain":true,"mountpoint":"m","throttle":250,
		"properties":{"p_user_property":[],"p_payload_format_indicator":"utf8","p_content_type":"text/plain","p_response_topic":"r",
		"p_correlation_data":"id","p_message_expiry_interval":9,"p_will_delay_interval":8}}`)
	properties := hook.PropertyModifiers{
		Replace: true, User: &[]message.UserProperty{}, PayloadFormat: new(byte(1)), ContentType: new("text/plain"),
		ResponseTopic: new("r"), CorrelationData: new([]byte("id")),
	}
	want := &hook.PublishModifiers{
		Topic: new("a/b"), Payload: new([]byte("hi")), QoS: new(byte(1)), Retain: new(true), Mountpoint: new("m"),
		Throttle: new(250 * time.Millisecond), PropertyModifiers: properties, MessageExpiry: new(uint32(9)), WillDelay: new(uint32(8)),
	}
	got, err := ParsePublish(answer, 5, Format{Base64: true, Replace: true})
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Errorf("publish: %v\n%s", err, d)
	}
	answer = table(t, `{"topic":"a/b","payload":"aGk=","properties":{"p_content_type":""}}`)
	d5, err := ParseDeliver(answer, 5, Format{Base64: true, PlainPayload: true})
	if d := cmp.Diff(&hook.DeliverModifiers{
		Topic: new("a/b"), Payload: new([]byte("aGk=")), PropertyModifiers: hook.PropertyModifiers{ContentType: new("")},
	}, d5); err != nil || d != "" {
		t.Errorf("deliver: %v\n%s", err, d)
	}
}

func TestFilters(t *testing.T) {
	got, err := ParseSubscribe(list(t, `[{"topic":"a","qos":1},{"topic":"b","qos":128},{"topic":"c","qos":3}]`), 4)
	want := &hook.SubscribeModifiers{Topics: []hook.TopicModifier{
		{Subscription: message.Subscription{Filter: "a", QoS: 1}},
		{Subscription: message.Subscription{Filter: "b"}, Refuse: packet.UnspecifiedError},
		{Subscription: message.Subscription{Filter: "c"}, Refuse: packet.UnspecifiedError},
	}}
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Errorf("MQTT 3: %v\n%s", err, d)
	}
	got, err = ParseSubscribe(list(t, `[{"topic":"a","qos":2,"no_local":true,"rap":true,"retain_handling":"dont_send"},{"topic":"b","qos":135}]`), 5)
	want = &hook.SubscribeModifiers{Topics: []hook.TopicModifier{
		{Subscription: message.Subscription{Filter: "a", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2}},
		{Subscription: message.Subscription{Filter: "b"}, Refuse: packet.NotAuthorized},
	}}
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Errorf("MQTT 5: %v\n%s", err, d)
	}
	if got, err := ParseUnsubscribe(list(t, `["a","b/#"]`)); err != nil || strings.Join(got, " ") != "a b/#" {
		t.Errorf("UNSUBSCRIBE: %q, %v", got, err)
	}
}

func TestAuth(t *testing.T) {
	got, err := ParseAuth(table(t, `{"reason_code":24,"properties":{"p_authentication_method":"X","p_authentication_data":"aGk="}}`), Format{Base64: true})
	if d := cmp.Diff(hook.AuthAnswer{Continue: true, Data: []byte("hi")}, got); err != nil || d != "" {
		t.Errorf("%v\n%s", err, d)
	}
	if got, err = ParseAuth(table(t, `{"username":"anna"}`), Format{}); err != nil || got.Continue || got.Username != "anna" {
		t.Errorf("%+v, %v", got, err)
	}
}

// TestErrors: each names the key, and none shows a value that may be a secret.
func TestErrors(t *testing.T) {
	for answer, want := range map[string]string{
		`{"clean_start":true}`:                                `"clean_start" is not a modifier`,
		`{"zzz":1,"aaa":1}`:                                   `"aaa"`,
		`{"client_id":"c"}`:                                   "client_id and mountpoint",
		`{"username":7}`:                                      "username: expected a string, not a number",
		`{"username":null}`:                                   "username: expected a string, not null",
		`{"max_message_size":"7"}`:                            "max_message_size: expected a number",
		`{"max_message_size":-1}`:                             "max_message_size: -1 is not between",
		`{"max_connection_lifetime":1e300}`:                   "max_connection_lifetime: 1e+300 is not between",
		`{"queue_type":"stack"}`:                              `queue_type: "stack" is not one of fifo, lifo`,
		`{"properties":[1]}`:                                  "properties: expected an object, not a list",
		`{"properties":{"user_property":[]}}`:                 `properties: "user_property" is not a modifier`,
		`{"properties":{"p_user_property":[{"key":"YQ=="}]}}`: "properties: p_user_property: [0].val: expected a string, not null",
		`{"properties":{"p_user_property":[{"key":"%"}]}}`:    "[0].key: expected base64",
	} {
		if _, err := ParseRegister(table(t, answer), 5, Format{Base64: true}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", answer, err, want)
		}
	}
	if _, err := ParseRegister(table(t, `{"properties":{}}`), 4, Format{}); err == nil {
		t.Error("MQTT 3 has no properties")
	}
	for topics, want := range map[string]string{
		`["a"]`:                    "topics[0]: expected an object",
		`[{"topic":"a"}]`:          "topics[0].qos is missing",
		`[{"qos":1}]`:              "topics[0].topic is missing",
		`[{"topic":"a","qos":5}]`:  "topics[0].qos: 5 is neither a QoS",
		`[{"topic":"a","qos":[]}]`: "topics[0].qos: expected a number, not a list",
	} {
		if _, err := ParseSubscribe(list(t, topics), 5); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", topics, err, want)
		}
	}
}

func BenchmarkPublish(b *testing.B) {
	t := Table{"topic": "a/b", "qos": int64(1)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := ParsePublish(t, 4, Format{}); err != nil {
			b.Fatal(err)
		}
	}
}
