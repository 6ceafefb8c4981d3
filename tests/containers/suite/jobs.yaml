# This file runs unchanged on all back ends.
- name: billing/extract
  container: {image: "127.0.0.1:5000/private/busybox:1", login: {secret: registry}}
  worker_selector: {worker: billing}
  env: {PASSWORD: {secret: db}}
  command: |
    echo "the password is $PASSWORD"
    echo "LENGTH=${#PASSWORD}" >"$CHRONO_FLOW_VALUES"
- name: billing/report
  after: [billing/extract]
  container: {image: "127.0.0.1:5000/private/busybox:1", login: {secret: registry}}
  worker_selector: {worker: billing}
  parameters: {LENGTH: null}
  max_output_bytes: 67108864
  command: |
    awk 'BEGIN { for (n = 0; n < 36000; n++) printf "%0999d\n", n }'
    test "$LENGTH" = 13
