package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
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

// The following functions are the part of "sink test" that checks whether the topic takes records like those of the sink, without storing one.

func (p *producer) rehearseWrite(ctx context.Context, topic *kmsg.MetadataResponseTopic) (string, error) {
	if err := p.sendEmptyBatch(ctx, topic); err != nil {
		return "", p.explainOutage(ctx, err)
	}
	const verified = "The sink may write to it."
	if p.Key != noKey {
		return verified, nil
	}
	switch policy, err := p.readCleanupPolicy(ctx); {
	case findCode(err) != nil: // the permission Write does not include DescribeConfigs
		return verified + " Only a message can show whether it takes records without a key.", nil //nolint:nilerr // writing needs no more
	case err != nil:
		return "", p.explainOutage(ctx, err)
	case strings.Contains(policy, "compact"):
		return "", p.explainRefusal(kerr.InvalidRecord)
	}
	return verified, nil
}

// sendEmptyBatch produces with the sink's compression. A server checks the permission and the compression before it notices that the
// batch is empty.
func (p *producer) sendEmptyBatch(ctx context.Context, topic *kmsg.MetadataResponseTopic) error {
	batch, err := p.encodeEmptyBatch()
	if err != nil || len(topic.Partitions) == 0 {
		return err
	}
	request, partition := kmsg.NewPtrProduceRequest(), topic.Partitions[0]
	request.Topics = []kmsg.ProduceRequestTopic{{
		Topic: p.KafkaTopic, TopicID: topic.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition.Partition, Records: batch}},
	}}
	p.watcher.reset()
	response, err := request.RequestWith(ctx, p.client.Broker(int(partition.Leader)))
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return errors.New("the answer does not describe the partition")
	}
	err = kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	if code := findCode(err); code == kerr.InvalidRecord || code == kerr.CorruptMessage { // servers refuse an empty batch with these
		return nil
	}
	return err
}

// encodeEmptyBatch returns a batch that claims one offset, so that even a server that allows empty ones refuses it.
func (d *definition) encodeEmptyBatch() ([]byte, error) {
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	compressor, err := kgo.DefaultCompressor(d.codec)
	if err != nil {
		return nil, err
	}
	if compressor != nil {
		records, codec := compressor.Compress(new(bytes.Buffer), nil)
		batch.Records, batch.Attributes = records, int16(codec)
	}
	const lengthAt, checksumAt = 8, 17 // each covers all bytes that follow it
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[lengthAt:], uint32(len(encoded[lengthAt+4:])))
	binary.BigEndian.PutUint32(encoded[checksumAt:], crc32.Checksum(encoded[checksumAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return encoded, nil
}

func (p *producer) readCleanupPolicy(ctx context.Context) (policy string, _ error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.KafkaTopic, ConfigNames: []string{"cleanup.policy"}},
	}
	response, err := request.RequestWith(ctx, p.client)
	if err != nil {
		return "", err
	}
	for _, resource := range response.Resources {
		if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
			return "", err
		}
		for _, setting := range resource.Configs {
			if setting.Name == "cleanup.policy" && setting.Value != nil {
				policy = *setting.Value
			}
		}
	}
	return policy, nil
}
