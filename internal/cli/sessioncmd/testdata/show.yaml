- client_id: a
  is_online: true
  peer_port: 5
  payload: "hi\e"
- client_id: "b\u202e"
  is_online: false
  peer_port: null
  payload: {"base64": "/w=="}
