- topic: "plant/7/#"
  mountpoint: ""
  messages: 15
  reasons: {expired: "3", queue_full: "12"}
  partial: false
  last: "2027-01-15T08:00:00Z"
- topic: null
  mountpoint: ""
  messages: 7
  reasons: {offline: "7"}
  partial: false
  last: "2027-01-15T08:00:00Z"
