# Three controllers, a worker and PostgreSQL on one machine, for trials: docker compose up --build
#
# The stack makes its own secrets, unless a file .env sets them. More workers: docker compose --profile more-workers up -d

x-service: &service
  restart: unless-stopped
  logging: { driver: json-file, options: { max-size: 10m, max-file: "5" } }

x-node: &node
  <<: *service
  image: chrono-flow
  pull_policy: never
  cap_drop: [ALL]

x-controller: &controller
  <<: *node
  read_only: true
  stop_grace_period: 20s
  depends_on: { chrono-postgres: { condition: service_healthy } }

x-controller-environment: &controller-environment
  CHRONO_FLOW_ROLE: controller
  CHRONO_FLOW_COMPOSE_DIR: /compose
  CHRONO_FLOW_CLUSTER: 1=chrono-controller-1:12000,2=chrono-controller-2:12000,3=chrono-controller-3:12000
  CHRONO_FLOW_CLUSTER_SECRET: ${CHRONO_FLOW_CLUSTER_SECRET:-}
  CHRONO_FLOW_RPC_LISTEN: 0.0.0.0:12000
  CHRONO_FLOW_HTTP_LISTEN: 0.0.0.0:8080
  CHRONO_FLOW_HTTP_HOST: chrono-controller-1,chrono-controller-2,chrono-controller-3,host.docker.internal
  CHRONO_FLOW_HTTP_OPEN: "true" # Nobody needs a token, so every job has full access to the API.
  CHRONO_FLOW_HTTP_INSECURE: "true" # Plain HTTP, because the ports are published only on loopback.
  CHRONO_FLOW_DATABASE_URL: postgres://chrono_flow@chrono-postgres:5432/chrono_flow?sslmode=disable
  CHRONO_FLOW_DATABASE_PASSWORD: ${CHRONO_FLOW_DATABASE_PASSWORD:-}

x-worker: &worker
  <<: *node
  stop_grace_period: 70s # Commands get 10 s to finish. Stopping and reporting them takes up to 60 s more.
  depends_on: [chrono-controller-1, chrono-controller-2, chrono-controller-3]

x-worker-environment: &worker-environment
  CHRONO_FLOW_ROLE: worker
  CHRONO_FLOW_COMPOSE_DIR: /compose
  CHRONO_FLOW_CONTROLLERS: chrono-controller-1:12000,chrono-controller-2:12000,chrono-controller-3:12000

services:
  # This controller starts first. It makes the secrets, and invites the workers.
  chrono-controller-1:
    <<: *controller
    container_name: chrono-controller-1
    build: .
    depends_on: []
    healthcheck: { test: [CMD, chrono-flow, healthcheck], interval: 2s, timeout: 5s, start_period: 30s }
    environment: { <<: *controller-environment, CHRONO_FLOW_NODE_ID: "1" }
    ports: ["127.0.0.1:8080:8080"]
    volumes: ["controller-1:/var/lib/chrono-flow", "secrets:/compose/secrets", "invitation:/compose/invitation"]

  chrono-controller-2:
    <<: *controller
    container_name: chrono-controller-2
    environment: { <<: *controller-environment, CHRONO_FLOW_NODE_ID: "2" }
    ports: ["127.0.0.1:8081:8080"]
    volumes: ["controller-2:/var/lib/chrono-flow", "secrets:/compose/secrets:ro"]

  chrono-controller-3:
    <<: *controller
    container_name: chrono-controller-3
    environment: { <<: *controller-environment, CHRONO_FLOW_NODE_ID: "3" }
    ports: ["127.0.0.1:8082:8080"]
    volumes: ["controller-3:/var/lib/chrono-flow", "secrets:/compose/secrets:ro"]

  chrono-worker-1:
    <<: *worker
    container_name: chrono-worker-1
    environment: { <<: *worker-environment, CHRONO_FLOW_NODE_ID: worker-1 }
    volumes: ["worker-1:/var/lib/chrono-flow", "invitation:/compose/invitation:ro"]

  chrono-worker-2:
    <<: *worker
    container_name: chrono-worker-2
    profiles: [more-workers]
    environment: { <<: *worker-environment, CHRONO_FLOW_NODE_ID: worker-2 }
    volumes: ["worker-2:/var/lib/chrono-flow", "invitation:/compose/invitation:ro"]

  chrono-worker-3:
    <<: *worker
    container_name: chrono-worker-3
    profiles: [more-workers]
    environment: { <<: *worker-environment, CHRONO_FLOW_NODE_ID: worker-3 }
    volumes: ["worker-3:/var/lib/chrono-flow", "invitation:/compose/invitation:ro"]

  chrono-postgres:
    <<: *service
    container_name: chrono-postgres
    image: postgres:15-bookworm
    stop_grace_period: 60s
    depends_on: { chrono-controller-1: { condition: service_healthy } } # It writes the file with the password.
    environment: { POSTGRES_USER: chrono_flow, POSTGRES_DB: chrono_flow, POSTGRES_PASSWORD_FILE: /secrets/postgres-password }
    volumes: ["postgres:/var/lib/postgresql/data", "secrets:/secrets:ro"]
    healthcheck: { test: pg_isready -q -h 127.0.0.1 -U chrono_flow, interval: 2s, timeout: 5s, retries: 30 }

volumes:
  controller-1:
  controller-2:
  controller-3:
  worker-1:
  worker-2:
  worker-3:
  postgres:
  secrets:
  invitation:
