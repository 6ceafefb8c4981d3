//! Imports from Kubernetes, Dkron and Cronicle.
