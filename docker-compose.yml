# Three nodes on this machine. The secret is in the file .env, so that later commands such as docker compose ps work too:
#   echo "CASK_CLUSTER_SECRET=$(openssl rand -hex 24)" > .env
#   echo CASK_COMPOSE_SETTINGS=.env >> .env
#   docker compose up -d --build --wait
#   curl -F file=@README.md http://127.0.0.1:8080/
# With the second line, the nodes get all settings in .env, except those that have a fixed value below. Without it, they get
# only those that this file names.
# Only this machine reaches the nodes: Docker's ports bypass the firewall of the host. For other machines, set
# CASK_ACCESS_KEYS and CASK_PUBLISH=0.0.0.0 in .env.
# --profile s3 (with CASK_S3_SECRET_KEY in .env) adds an S3 server, and a fourth node that stores its blobs there.
name: cask

x-node: &node
  image: cask
  restart: unless-stopped
  stop_grace_period: 30s

x-more-settings: &more-settings ${CASK_COMPOSE_SETTINGS:-env/compose}

x-settings: &settings # The same on all nodes, in place of those in env/. Set secrets in .env, not here.
  CASK_CLUSTER_SECRET: ${CASK_CLUSTER_SECRET:?write CASK_CLUSTER_SECRET=… into the file .env, with 8 characters or more}
  # Each container has its own addresses, so all use the same ports.
  CASK_HOST: 0.0.0.0
  CASK_PORT: "8080"
  CASK_GOSSIP_PORT: "7946"
  CASK_S3_API_PORT: "9000"
  CASK_ACCESS_KEYS: ${CASK_ACCESS_KEYS:-}
  # One reachable node is enough to join the cluster.
  CASK_NEIGHBORS: http://node0:8080,http://node1:8080,http://node2:8080
  # If a node is down for longer, the other nodes rebuild its replicas.
  CASK_REPAIR_GRACE: ${CASK_REPAIR_GRACE:-600}
  CASK_RECONCILE_INTERVAL: ${CASK_RECONCILE_INTERVAL:-60}
  # An off-site backup (docs/backup.md). The prefix keeps the AWS credentials of your shell out of the containers.
  CASK_BACKUP: ${CASK_BACKUP:-}
  CASK_BACKUP_PASSWORD: # Without a value, Compose passes it on only if it is set.
  AWS_ACCESS_KEY_ID: ${BACKUP_ACCESS_KEY_ID:-}
  AWS_SECRET_ACCESS_KEY: ${BACKUP_SECRET_ACCESS_KEY:-}
  AWS_REGION: ${BACKUP_REGION:-us-east-1}

services:
  node0:
    <<: *node
    build: .
    env_file: [env/node0, *more-settings]
    environment:
      <<: *settings
      CASK_UUID: node0
      CASK_BASE_URL: http://node0:8080
      CASK_DISK_BACKEND_ROOT: /data/node
    ports: ["${CASK_PUBLISH:-127.0.0.1}:8080:8080", "${CASK_PUBLISH:-127.0.0.1}:9000:9000"]
    volumes: ["data0:/data"]

  node1:
    <<: *node
    env_file: [env/node1, *more-settings]
    environment:
      <<: *settings
      CASK_UUID: node1
      CASK_BASE_URL: http://node1:8080
      CASK_DISK_BACKEND_ROOT: /data/node
    ports: ["${CASK_PUBLISH:-127.0.0.1}:8081:8080", "${CASK_PUBLISH:-127.0.0.1}:9001:9000"]
    volumes: ["data1:/data"]

  node2:
    <<: *node
    env_file: [env/node2, *more-settings]
    environment:
      <<: *settings
      CASK_UUID: node2
      CASK_BASE_URL: http://node2:8080
      CASK_DISK_BACKEND_ROOT: /data/node
    ports: ["${CASK_PUBLISH:-127.0.0.1}:8082:8080", "${CASK_PUBLISH:-127.0.0.1}:9002:9000"]
    volumes: ["data2:/data"]

  node3:
    <<: *node
    profiles: [s3]
    # Creates the bucket for this example. Usually the operator of the S3 server does this.
    command: ["sh", "-c", "node /app/deploy/make-bucket.mjs && exec node /app/dist/main.js"]
    env_file: [*more-settings]
    environment:
      <<: *settings
      CASK_UUID: node3
      CASK_BASE_URL: http://node3:8080
      CASK_WRITE_QUORUM: "2"
      CASK_BACKEND: s3
      CASK_S3_BUCKET: blobs
      CASK_S3_ENDPOINT: http://s3:7070
      CASK_S3_FORCE_PATH_STYLE: "true"
      CASK_S3_ACCESS_KEY: cask
      CASK_S3_SECRET_KEY: ${CASK_S3_SECRET_KEY:-}
    ports: ["${CASK_PUBLISH:-127.0.0.1}:8083:8080"]
    # Contains staged uploads and the list of members.
    volumes: ["state3:/data"]
    depends_on: [s3]

  s3:
    image: versity/versitygw:v1.8.0 # the version that CI tests (.ci/install-tools)
    profiles: [s3]
    restart: unless-stopped
    command: ["--port", ":7070", "posix", "/blobs"]
    environment:
      ROOT_ACCESS_KEY: cask
      ROOT_SECRET_KEY: ${CASK_S3_SECRET_KEY:-}
    volumes: ["s3:/blobs"]

volumes:
  data0:
  data1:
  data2:
  state3:
  s3:
