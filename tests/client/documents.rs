//! Files for `apply` as people bring them, and the safety of `--prune`.
