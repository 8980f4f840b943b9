- Node: n1
  Running: true
  Role: leader
  Applied: 9
  Lag: 0
  Version: ""
  Address: ""
  State: cordoned
  Sessions: null
  Queued: null
  Since: null
  Spooled: 0
  Holder: null
  Copy: null
  Witness: false
  Zone: null
- Node: n2
  Running: false
  Role: non-voter
  Applied: null
  Lag: null
  Version: ""
  Address: ""
  State: "cordoned diverged"
  Sessions: null
  Queued: null
  Since: null
  Spooled: 0
  Holder: null
  Copy: null
  Witness: false
  Zone: null
- Node: n3
  Running: false
  Role: null
  Applied: null
  Lag: null
  Version: ""
  Address: ""
  State: null
  Sessions: null
  Queued: null
  Since: null
  Spooled: 4096
  Holder: null
  Copy: null
  Witness: false
  Zone: null
