# A pipeline instead of a source: plans on pull requests, and an apply for main. Save it as .github/workflows/instar.yml.
# The runner needs instar and gh, and must reach the API of the cluster. The token: instar token create ci -role deployer -service hello
name: instar

on:
  pull_request:
  push:
    branches: [main]

concurrency: instar-${{ github.ref }}

permissions:
  contents: read
  pull-requests: write

env:
  INSTAR_ADDR: ${{ vars.INSTAR_ADDR }}
  INSTAR_CA_DIGEST: ${{ vars.INSTAR_CA_DIGEST }}
  INSTAR_TOKEN: ${{ secrets.INSTAR_TOKEN }}

jobs:
  plan:
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v5
      # Exit code 2 with a plan means that it has changes. Without a plan, the command was mistyped or has crashed.
      - run: instar plan services -var-file clusters/prod.hcl -o markdown > plan.md || { test $? = 2 && test -s plan.md; }
      - if: ${{ !cancelled() }}
        run: gh pr comment "$NUMBER" --body-file plan.md --edit-last --create-if-none
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.number }}

  apply:
    if: github.event_name == 'push'
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v5
      - run: instar apply services -var-file clusters/prod.hcl -yes -reason "$(git log -1 --format='%s (commit %H)')"
