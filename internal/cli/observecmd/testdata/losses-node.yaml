- node: a@h
  messages: 15
  reasons: {expired: "3", queue_full: "12"}
  last: "2027-01-15T08:00:00Z"
