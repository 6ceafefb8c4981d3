# The least that an install needs.
image: {repository: registry.example/chrono-flow}
