- type: counter
  name: mqtt_publish_received
  value: 3
  labels: {mqtt_version: "5", reason_code: "a\"b"}
  description: "PUBLISH packets in."
- type: gauge
  name: retain_memory
  value: -1
  labels: {}
  description: Bytes.
- type: histogram
  name: put_microseconds_bucket_10
  value: 4
  labels: {}
  description: Latency.
- type: histogram
  name: put_microseconds_bucket_infinity
  value: 10
  labels: {}
  description: Latency.
- type: histogram
  name: put_microseconds_sum
  value: 100
  labels: {}
  description: Latency.
- type: histogram
  name: put_microseconds_count
  value: 10
  labels: {}
  description: Latency.
