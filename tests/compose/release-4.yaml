# Three controllers, a worker and PostgreSQL on one machine:
#
#   scripts/make-env                 # once: writes random secrets to .env
#   docker compose up --build
#
# To start more workers: docker compose --profile more-workers up -d
# Works with Docker Compose v2, and with docker-compose 1.29.

x-node: &node
  # Only chrono-controller-1 builds the image, because parallel builds of the same tag can fail.
  image: chrono-flow
  pull_policy: never
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  logging: &logging
    driver: json-file
    options: { max-size: 10m, max-file: "5" }

x-controller: &controller
  <<: *node
  read_only: true
  # A controller transfers leadership and exits within a second. It takes longer only if the disk hangs.
  stop_grace_period: 20s
  depends_on:
    chrono-postgres: { condition: service_healthy }
    # For its image.
    chrono-controller-1: { condition: service_started }

x-controller-environment: &controller-environment
  CHRONO_FLOW_ROLE: controller
  CHRONO_FLOW_CLUSTER: 1=chrono-controller-1:12000,2=chrono-controller-2:12000,3=chrono-controller-3:12000
  CHRONO_FLOW_CLUSTER_SECRET: ${CHRONO_FLOW_CLUSTER_SECRET:?is missing, run scripts/make-env first}
  CHRONO_FLOW_RPC_LISTEN: 0.0.0.0:12000
  CHRONO_FLOW_HTTP_LISTEN: 0.0.0.0:8080
  # Only for trying it out: every caller has full access to the API, including the jobs in these containers. Without this line, callers need
  # a token:
  # docker exec chrono-controller-1 chrono-flow token create NAME --role admin
  CHRONO_FLOW_HTTP_OPEN: "true"
  # Plain HTTP: the ports below are published on this machine's loopback only.
  CHRONO_FLOW_HTTP_INSECURE: "true"
  # The host names that other containers use for the API. localhost and IP addresses always work. The API refuses all other names.
  CHRONO_FLOW_HTTP_HOST: chrono-controller-1,chrono-controller-2,chrono-controller-3,host.docker.internal
  # No TLS: the connection stays in the container network of this machine.
  CHRONO_FLOW_DATABASE_URL: postgres://chrono_flow@chrono-postgres:5432/chrono_flow?sslmode=disable
  CHRONO_FLOW_DATABASE_PASSWORD: ${CHRONO_FLOW_DATABASE_PASSWORD:?is missing, run scripts/make-env first}

x-worker: &worker
  <<: *node
  # Commands get 10 s to finish (CHRONO_FLOW_DRAIN_S). The worker then has up to 60 s to stop them and report their results.
  stop_grace_period: 70s
  depends_on: [chrono-controller-1, chrono-controller-2, chrono-controller-3]
  entrypoint:
    - tini
    - --
    - sh
    - -c
    - |
      test -s "$$CHRONO_FLOW_INVITATION_FILE" || echo "waiting for an invitation from chrono-controller-1"
      until test -s "$$CHRONO_FLOW_INVITATION_FILE"; do sleep 0.2; done
      exec chrono-flow "$$@"
    - worker

x-worker-environment: &worker-environment
  CHRONO_FLOW_ROLE: worker
  # Only an invitation that was made before or during an upgrade from release 2 lacks these.
  CHRONO_FLOW_CONTROLLERS: chrono-controller-1:12000,chrono-controller-2:12000,chrono-controller-3:12000
  CHRONO_FLOW_INVITATION_FILE: /var/lib/chrono-flow-invitation/invitation

services:
  chrono-postgres:
    image: postgres:15-bookworm
    container_name: chrono-postgres
    environment:
      POSTGRES_USER: chrono_flow
      POSTGRES_DB: chrono_flow
      POSTGRES_PASSWORD: ${CHRONO_FLOW_DATABASE_PASSWORD:?is missing, run scripts/make-env first}
    volumes: ["postgres:/var/lib/postgresql/data"]
    restart: unless-stopped
    stop_grace_period: 60s
    logging: *logging
    healthcheck:
      test: ["CMD", "pg_isready", "-q", "-h", "127.0.0.1", "-U", "chrono_flow", "-d", "chrono_flow"]
      interval: 2s
      timeout: 5s
      retries: 30

  chrono-controller-1:
    <<: *controller
    container_name: chrono-controller-1
    build: .
    depends_on:
      chrono-postgres: { condition: service_healthy }
    # This controller also invites the workers. Inside its container, that needs no token.
    entrypoint:
      - tini
      - --
      - sh
      - -c
      - |
        cd /var/lib/chrono-flow-invitation || exit
        # A new container may have a new cluster or a new secret. And after a long stop, the certificates of the workers have expired.
        test -n "$$(find . -name "by-$$HOSTNAME" -mtime -7)" || rm -f invitation by-*
        invite() {
          chrono-flow healthcheck --ready >/dev/null 2>&1 || return
          # Removes the previous invitation. Workers that have joined by it stay.
          chrono-flow worker revoke 'worker-*' >/dev/null 2>&1
          said=$$(chrono-flow worker invite 'worker-*' --uses 1000 --expires 3650d 2>&1 >new) || { echo "$$said"; return 1; }
          touch "by-$$HOSTNAME" && mv new invitation
        }
        (until test -s invitation || invite; do sleep 0.5; done &)
        cd /var/lib/chrono-flow && exec chrono-flow "$$@"
      - controller
    environment: { <<: *controller-environment, CHRONO_FLOW_NODE_ID: "1" }
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["controller-1:/var/lib/chrono-flow", "invitation:/var/lib/chrono-flow-invitation"]

  chrono-controller-2:
    <<: *controller
    container_name: chrono-controller-2
    environment: { <<: *controller-environment, CHRONO_FLOW_NODE_ID: "2" }
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["controller-2:/var/lib/chrono-flow"]

  chrono-controller-3:
    <<: *controller
    container_name: chrono-controller-3
    environment: { <<: *controller-environment, CHRONO_FLOW_NODE_ID: "3" }
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["controller-3:/var/lib/chrono-flow"]

  chrono-worker-1:
    <<: *worker
    container_name: chrono-worker-1
    environment: { <<: *worker-environment, CHRONO_FLOW_NODE_ID: worker-1 }
    volumes: ["worker-1:/var/lib/chrono-flow", "invitation:/var/lib/chrono-flow-invitation:ro"]

  chrono-worker-2:
    <<: *worker
    container_name: chrono-worker-2
    profiles: [more-workers]
    environment: { <<: *worker-environment, CHRONO_FLOW_NODE_ID: worker-2 }
    volumes: ["worker-2:/var/lib/chrono-flow", "invitation:/var/lib/chrono-flow-invitation:ro"]

  chrono-worker-3:
    <<: *worker
    container_name: chrono-worker-3
    profiles: [more-workers]
    environment: { <<: *worker-environment, CHRONO_FLOW_NODE_ID: worker-3 }
    volumes: ["worker-3:/var/lib/chrono-flow", "invitation:/var/lib/chrono-flow-invitation:ro"]

volumes:
  postgres:
  controller-1:
  controller-2:
  controller-3:
  invitation:
  worker-1:
  worker-2:
  worker-3:
