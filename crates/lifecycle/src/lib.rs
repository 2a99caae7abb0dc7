//! Lifecycle rules of buckets, and the actions that follow from them.
