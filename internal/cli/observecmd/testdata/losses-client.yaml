- client_id: "a\e[2J"
  mountpoint: m
  messages: 15
  reasons: {expired: "3", queue_full: "12"}
  partial: true
  last: "2027-01-15T08:00:00Z"
- client_id: null
  mountpoint: ""
  messages: 7
  reasons: {offline: "7"}
  partial: false
  last: "2027-01-15T08:00:00Z"
