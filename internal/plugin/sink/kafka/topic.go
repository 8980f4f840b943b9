package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// findTopic connects, logs in, and returns the description of the sink's topic. It never asks Kafka to create the topic.
func (p *producer) findTopic(ctx context.Context) (*kmsg.MetadataResponseTopic, error) {
	if err := p.client.Ping(ctx); err != nil { // unlike a request, it tries each seed once
		return nil, p.explainOutage(ctx, err)
	}
	p.watcher.reset()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.KafkaTopic}}
	request.AllowAutoTopicCreation, request.IncludeTopicAuthorizedOperations = false, true
	response, err := request.RequestWith(ctx, p.client)
	switch {
	case err != nil:
	case len(response.Topics) != 1:
		err = errors.New("the answer does not describe the topic")
	default:
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		return nil, p.explainOutage(ctx, err)
	}
	return &response.Topics[0], nil
}

// testTopic checks all that a write needs, without producing a record.
func (p *producer) testTopic(ctx context.Context, last topicTest) (string, error) {
	topic, err := p.findTopic(ctx)
	if err != nil {
		return "", err
	}
	if reportsPermissions(topic) && topic.AuthorizedOperations&(1<<kmsg.ACLOperationWrite) == 0 {
		return "", p.explainOutage(ctx, kerr.TopicAuthorizationFailed)
	}
	if err := p.testLeaders(ctx, topic); err != nil {
		return "", err
	}
	if _, _, err := p.client.ProducerID(ctx); err != nil {
		return "", p.explainOutage(ctx, err)
	}
	verified, err := last(p, ctx, topic)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("The Kafka topic %q has %s, whose leaders answer. %s", p.KafkaTopic, human.Count(len(topic.Partitions), "partition"), verified), nil
}

// reportsPermissions is true from Kafka 2.3 on.
func reportsPermissions(topic *kmsg.MetadataResponseTopic) bool {
	return topic.AuthorizedOperations > 0
}

func (*producer) testPermission(_ context.Context, topic *kmsg.MetadataResponseTopic) (string, error) {
	if !reportsPermissions(topic) {
		return "Only a message can show whether the sink may write to it.", nil
	}
	return "The sink may write to it.", nil
}

// testLeaders connects to the addresses that the servers announce, which often differ from those in the URL.
func (p *producer) testLeaders(ctx context.Context, topic *kmsg.MetadataResponseTopic) error {
	leaders := map[int32]bool{}
	for _, partition := range topic.Partitions {
		if partition.Leader < 0 || partition.ErrorCode == kerr.LeaderNotAvailable.Code {
			return fmt.Errorf("partition %d of the Kafka topic %q has no leader; start the servers that have its replicas", partition.Partition, p.KafkaTopic)
		}
		leaders[partition.Leader] = true
	}
	for _, leader := range slices.Sorted(maps.Keys(leaders)) {
		p.watcher.reset()
		if _, err := p.client.Broker(int(leader)).Request(ctx, kmsg.NewPtrApiVersionsRequest()); err != nil {
			return p.explainOutage(ctx, err)
		}
	}
	return nil
}
