# A three-node cluster on 127.0.0.1, ports 9000 to 9002. This command also builds the image if it is missing:
#
#   docker compose -f deploy/container/compose.yaml up --detach
#
# The nodes run without authentication, so any container on their private network has full access. To protect them, remove
# SNAKES_INSECURE, set SNAKES_SECRET_FILE and SNAKES_TOKEN_FILE, and mount both files so that only user 65532 can read them.
name: snakes
x-node: &node
  image: snakes
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A surplus member may need three times --drain-timeout to leave.
  stop_grace_period: 40s
  # Repeats the Dockerfile's health check, which OCI images (as built by podman) do not include.
  healthcheck: {test: [CMD, /usr/bin/snakes, healthy], interval: 10s, timeout: 6s, start_period: 30s, retries: 3}
x-environment: &environment
  SNAKES_BIND: 0.0.0.0
  SNAKES_INSECURE: "true"
  SNAKES_JOIN: node1,node2,node3
  # Keeps nodes with empty volumes from bootstrapping a second cluster. It must equal the number of services.
  SNAKES_CLUSTER_SIZE: "3"
services:
  node1:
    <<: *node
    # One service builds the image for all three.
    build: {context: ../.., dockerfile: deploy/container/Dockerfile.source}
    environment: {<<: *environment, SNAKES_NAME: node1}
    ports: ["127.0.0.1:9000:9000/tcp"]
    volumes: ["node1:/var/lib/snakes"]
  node2:
    <<: *node
    environment: {<<: *environment, SNAKES_NAME: node2}
    ports: ["127.0.0.1:9001:9000/tcp"]
    volumes: ["node2:/var/lib/snakes"]
  node3:
    <<: *node
    environment: {<<: *environment, SNAKES_NAME: node3}
    ports: ["127.0.0.1:9002:9000/tcp"]
    volumes: ["node3:/var/lib/snakes"]
volumes:
  node1:
  node2:
  node3:
