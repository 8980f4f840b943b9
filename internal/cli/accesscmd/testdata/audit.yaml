- Node: a@h
  Time: "2027-01-15T08:00:00Z"
  Caller: "uid 0 (root)"
  For: null
  Remote: null
  Method: MetricsService/ResetMetrics
  Arguments: "{}"
  Target: null
  Code: OK
  Error: null
  Took: 0.0015
- Node: a@h
  Time: "2027-01-15T08:00:00Z"
  Caller: "node b@h"
  For: "key 01\e[2J"
  Remote: "10.0.0.1:5"
  Method: ClusterService/LeaveCluster
  Arguments: "{\"node\":\"c@h\"}"
  Target: c@h
  Code: Unavailable
  Error: "no\nquorum"
  Took: 0
