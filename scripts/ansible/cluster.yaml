# The playbook deletes the entries of this owner that the file no longer lists. The secrets are in files on the hosts.
owner: ansible
users:
- {name: alice, password_hash: {file: /etc/mqadmin/alice.hash}}
rules:
- {user: alice, topic: '#', access: readwrite}
groups:
- {name: billing, topic: 'jobs/#'}
sinks:
- {name: archive, topic: 'jobs/#', type: http, url: {file: /etc/mqadmin/archive.url}}
