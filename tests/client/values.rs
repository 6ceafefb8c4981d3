//! Times, durations, sizes, words, pairs and small files, as people type them.
