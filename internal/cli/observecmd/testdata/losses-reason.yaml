- reason: queue_full
  messages: 12
  last: "2027-01-15T08:00:00Z"
- reason: expired
  messages: 3
  last: "2027-01-15T08:00:00Z"
