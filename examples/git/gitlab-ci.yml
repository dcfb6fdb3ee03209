# A pipeline instead of a source: plans on merge requests, and an apply for the default branch. Save it as .gitlab-ci.yml.
# The runner needs instar and curl, and must reach the API of the cluster. Set the variables INSTAR_ADDR, INSTAR_CA_DIGEST,
# INSTAR_TOKEN (instar token create ci -role deployer -service hello), and COMMENT_TOKEN (a project token with the scope api).

plan:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  script:
    # Exit code 2 with a plan means that it has changes. Without a plan, the command was mistyped or has crashed.
    - instar plan services -var-file clusters/prod.hcl -o markdown > plan.md || { test $? = 2 && test -s plan.md; }
  after_script:
    - >-
      curl --fail --silent --show-error --header "PRIVATE-TOKEN: $COMMENT_TOKEN" --data-urlencode body@plan.md
      "$CI_API_V4_URL/projects/$CI_PROJECT_ID/merge_requests/$CI_MERGE_REQUEST_IID/notes"

apply:
  stage: deploy
  resource_group: prod
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  script:
    - instar apply services -var-file clusters/prod.hcl -yes -reason "$CI_COMMIT_TITLE (commit $CI_COMMIT_SHA)"
