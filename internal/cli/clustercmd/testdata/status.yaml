- Status: num_online
  Value: 1
- Status: num_offline
  Value: 2
- Status: msg_in
  Value: 3
- Status: msg_out
  Value: 4
- Status: queue_in
  Value: 5
- Status: queue_out
  Value: 6
- Status: queue_drop
  Value: 7
- Status: queue_unhandled
  Value: 8
- Status: num_subscriptions
  Value: 9
- Status: num_retained
  Value: 10
- Status: matches_local
  Value: 11
- Status: matches_remote
  Value: 12
- Status: version
  Value: v
- Status: node
  Value: "n"
- Status: ready
  Value: true
- Status: started_at
  Value: "1970-01-01T00:00:00Z"
- Status: memory_budget
  Value: 0
- Status: memory_used
  Value: 0
- Status: memory_queues
  Value: 0
- Status: memory_groups
  Value: 0
- Status: memory_spool
  Value: 0
- Status: memory_incoming
  Value: 0
- Status: memory_links
  Value: 0
- Status: memory_store
  Value: 0
- Status: memory_routes
  Value: 0
- Status: memory_retained
  Value: 0
- Status: memory_sessions
  Value: 0
- Status: memory_other
  Value: 0
