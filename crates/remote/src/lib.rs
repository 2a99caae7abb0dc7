//! Clients of servers outside the cluster: HTTP and S3.
