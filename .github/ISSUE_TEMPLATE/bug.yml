name: Bug report
description: Something does not work as documented. For a vulnerability, use the Security tab instead.
labels: [bug]
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can we reproduce it?
      description: Include the commands, the relevant settings, and the client library with its MQTT version. Remove passwords, keys and the cookie.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version and platform
      description: The output of `broker version`, the operating system, and the number of nodes.
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: Logs
      description: If you can, attach the archive from `mqadmin node report`. Review it first, because it contains client IDs, user names, addresses and topics.
