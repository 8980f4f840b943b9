- time: "2027-01-15T08:00:00Z"
  node: a@h
  type: client_refused
  client_id: "c\e[2J"
  mountpoint: null
  user: u
  address: "192.0.2.7:5"
  reason: "wrong\npassword"
  topic: null
  member: null
- time: "2027-01-15T08:00:00Z"
  node: a@h
  type: member_lost
  client_id: null
  mountpoint: null
  user: null
  address: null
  reason: null
  topic: null
  member: b@h
