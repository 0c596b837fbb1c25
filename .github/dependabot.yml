version: 2
updates:
  # Only dedupctl follows the newest versions. Through go.work, the tests of all modules then run with them.
  # Dependabot does not use the replace lines of go.work: run "make tidy" on its branch if CI asks for it.
  - package-ecosystem: gomod
    directory: /cmd/dedupctl
    schedule: {interval: weekly}
    allow:
      - dependency-type: all # some drivers are indirect requirements
    ignore:
      - dependency-name: github.com/rocketmq-dedup/* # scripts/release.sh sets these
      - dependency-name: github.com/apache/rocketmq-client-go/v2 # held at a commit with a fix that no release has
    groups:
      go: {patterns: ["*"]}

  # We raise the requirements of the libraries by hand, because every requirement raises that of their users.
  # This entry turns their security updates off, too; the alerts remain.
  - package-ecosystem: gomod
    directories: [/, /config/openkafka, /listener/grpclistener, /listener/kafkalistener, /metrics/*]
    schedule: {interval: monthly}
    open-pull-requests-limit: 0
    ignore:
      - dependency-name: "*"

  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}

  - package-ecosystem: pip
    directory: /scripts/site
    schedule: {interval: monthly}
    groups:
      site: {patterns: ["*"]}

  - package-ecosystem: docker
    directory: /
    schedule: {interval: monthly}
