- Key: "0123456789abcdef"
  Scope: metrics
  "Expires (UTC)": never
  "has expired": false
  Role: null
  "Created (UTC)": "2027-01-15T08:00:00Z"
  "Created by": "uid 0 (root)"
  Name: prometheus
  Groups: null
  Topics: null
  Owner: null
- Key: fedcba9876543210
  Scope: mgmt
  "Expires (UTC)": "2027-01-15T08:00:00Z"
  "has expired": true
  Role: viewer
  "Created (UTC)": "2027-01-15T08:00:00Z"
  "Created by": "evil\e[31m"
  Name: null
  Groups: null
  Topics: null
  Owner: null
