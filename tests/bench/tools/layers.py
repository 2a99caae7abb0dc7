"""Assigns the samples of a profile to the layers of Cairn, or to their counterparts in MinIO."""

import re

# A sample in the kernel belongs to the first layer that matches any function of its call stack.
KERNEL_LAYERS = {
    "kernel: page faults and mappings": r"page_fault|sys_(madvise|munmap|mmap|mprotect|brk)",
    "kernel: network": r"sock_|tcp_|net_rx|inet_",
    "kernel: files": r"vfs_|ext4_|xfs_|fsync|fallocate|statfs|sys_open|sys_close|sys_p(read|write)",
    "kernel: waiting and waking": r"futex|epoll|sched|eventfd",
}

# A sample in user space belongs to the first layer that matches its function. Inlined code counts for its caller.
USER_LAYERS = {
    "copying": r"^_*(memmove|memcpy|memset)|^runtime\.mem(move|clr)",
    "allocator": r"^_*(mi_|int_malloc|int_free|malloc|c?free|realloc|calloc|unlink_chunk)|^operator (new|delete)",
    # The lanes of MD5 are inlined into a function of the SIMD library.
    "MD5": r"md5|fearless_simd::generated",
    "SHA and CRC": r"sha1|sha2|crc_fast|hmac|hash/crc",
    "erasure coding": r"reedsolomon|reed_solomon|cairn_erasure::field",
    "frame hashes": r"xxh3|xxhash|twox|cairn_erasure::frame|highwayhash",
    "encryption and TLS": r"rustls|^ring|aes_gcm|aesni",
    "Go's runtime": r"^(internal/)?runtime[./]",
    "RocksDB": r"rocksdb|LZ4|XXH",
    "Raft": r"openraft|base2histogram",
    "metadata": r"cairn_(meta|catalog)",
    "gRPC and protobuf": r"tonic|prost|\bh2::|cairn_(rpc|schema)|axum|matchit",
    "S3 and HTTP": r"cairn_(s3|gateway|iam)|hyper|\bhttp(arse|_body)?::|quick_xml|jiff",
    "engine and client": r"cairn_(engine|client|erasure)",
    "storage": r"cairn_storage",
    "tasks and threads": r"tokio|futures|crossbeam|mio::|parking_lot|pthread|tracing|cairn_runtime",
}


def layer(stack: list[str], is_kernel: bool) -> str:
    """Returns the layer of a sample. `stack` has the innermost function first."""
    layers, text = (KERNEL_LAYERS, " ".join(stack)) if is_kernel else (USER_LAYERS, stack[0])
    matching = (name for name, pattern in layers.items() if re.search(pattern, text))
    return next(matching, "kernel: other" if is_kernel else "other")
