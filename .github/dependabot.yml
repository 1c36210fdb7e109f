version: 2
updates:
  # The requirements of these modules are their users' minimum versions, so they get only security updates.
  - package-ecosystem: gomod
    directories: ["/", "/etcdtest", "/manifest/podpatch"]
    schedule:
      interval: weekly
    open-pull-requests-limit: 0

  - package-ecosystem: gomod
    directories: ["/examples", "/examples/operator", "/etcdtest/e2e"]
    schedule:
      interval: monthly
    ignore:
      - dependency-name: github.com/etcdjoin/* # .ci/pin updates them
    groups:
      go:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
