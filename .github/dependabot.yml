version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /scripts/bench, /scripts/browser, /scripts/image, /scripts/shape]
    schedule:
      interval: weekly
    commit-message:
      prefix: go.mod
    groups:
      go:
        update-types: [minor, patch]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: github
