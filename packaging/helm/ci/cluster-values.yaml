mode: cluster
image: {repository: registry.example/chrono-flow}
database: {url: "postgres://chrono_flow@postgres:5432/chrono_flow?sslmode=require", existingSecret: database}
