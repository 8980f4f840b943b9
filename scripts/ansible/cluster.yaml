# The playbook deletes the users and rules that this file does not list. The secrets are in files on the hosts.
users:
- {name: alice, password_hash: {file: /etc/mqadmin/alice.hash}}
rules:
- {user: alice, topic: '#', access: readwrite}
groups:
- {name: billing, topic: 'jobs/#'}
sinks:
- {name: archive, topic: 'jobs/#', type: http, url: {file: /etc/mqadmin/archive.url}}
