- name: plain
  "on": true
  "n": 7
  at: "1970-01-01T00:00:00Z"
  raw: text
- name: "esc\e[2J \u202eabc"
  "on": false
  "n": -1
  at: null
  raw: {"base64": "/wA="}
- name: "wide 日本 é <&>"
  "on": null
  "n": 9223372036854775808
  at: null
  raw: "a\"b,c"
- name: "  blanks  "
  "on": true
  "n": 0
  at: null
  raw: "two\nlines"
