package kafkatest

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file changes a cluster through its protocol, because Kafka's own tools take seconds to start.

func ask[R kmsg.Response](t testing.TB, a *Apache, request kmsg.Request) R {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(a.Direct()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	response, err := client.Request(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	return response.(R)
}

func checkCode(t testing.TB, code int16) {
	t.Helper()
	if err := kerr.ErrorForCode(code); err != nil {
		t.Fatal(err)
	}
}

// CreateTopic creates a topic with 12 partitions, each of which is on all servers. A setting has the form NAME=VALUE.
func (a *Apache) CreateTopic(t testing.TB, name string, settings ...string) {
	t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 12, ReplicationFactor: int16(len(a.Servers))}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	checkCode(t, ask[*kmsg.CreateTopicsResponse](t, a, request).Topics[0].ErrorCode)
}

// DeleteTopic deletes a topic.
func (a *Apache) DeleteTopic(t testing.TB, name string) {
	t.Helper()
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TopicNames, request.Topics = []string{name}, []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
	checkCode(t, ask[*kmsg.DeleteTopicsResponse](t, a, request).Topics[0].ErrorCode)
}

// AllowWrite gives User the permission Write on a topic.
func (a *Apache) AllowWrite(t testing.TB, topic string) {
	t.Helper()
	request := kmsg.NewPtrCreateACLsRequest()
	request.Creations = []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + User, Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}
	checkCode(t, ask[*kmsg.CreateACLsResponse](t, a, request).Results[0].ErrorCode)
}

// RevokePermissions deletes all permissions on a topic.
func (a *Apache) RevokePermissions(t testing.TB, topic string) {
	t.Helper()
	request := kmsg.NewPtrDeleteACLsRequest()
	request.Filters = []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: &topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}
	checkCode(t, ask[*kmsg.DeleteACLsResponse](t, a, request).Results[0].ErrorCode)
}

// SetQuota sets the producer_byte_rate of all clients.
func (a *Apache) SetQuota(t testing.TB, bytesPerSecond float64) {
	t.Helper()
	request := kmsg.NewPtrAlterClientQuotasRequest()
	request.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id"}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: bytesPerSecond}},
	}}
	checkCode(t, ask[*kmsg.AlterClientQuotasResponse](t, a, request).Entries[0].ErrorCode)
}
