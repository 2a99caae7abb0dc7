# A Cairn cluster on one machine: 3 metadata nodes, 4 storage nodes and 2 gateways behind HAProxy.
# See docs/reference/other-setups.md.
# For websites, remove the mark "#websites" and one space from the lines that begin with it, also in haproxy.cfg.
name: cairn

x-environment: &environment
  CAIRN_CLUSTER_MEMBERS: meta-1=meta-1:9101,meta-2=meta-2:9101,meta-3=meta-3:9101
  CAIRN_ROOT_ACCESS_KEY_FILE: /keys/root-access-key
  CAIRN_ROOT_SECRET_KEY_FILE: /keys/root-secret-key
  CAIRN_TLS_CA_FILE: /data/tls/ca.crt
  CAIRN_TLS_CERTIFICATE_FILE: /data/tls/tls.crt
  CAIRN_TLS_KEY_FILE: /data/tls/tls.key

x-meta-environment: &meta-environment
  <<: *environment
  CAIRN_CLUSTER_MASTER_KEY_FILE: /keys/master.key
  CAIRN_NODE_ADDRESS: 0.0.0.0:9101
  CAIRN_META_DIRECTORY: /data/meta
  CAIRN_POOL_PROFILE: 2+2
  CAIRN_BOOTSTRAP_STORAGE_NODES: "4"

x-storage-environment: &storage-environment
  <<: *environment
  CAIRN_NODE_ADDRESS: 0.0.0.0:9201
  CAIRN_STORAGE_DIRECTORIES: /data/disk

x-gateway-environment: &gateway-environment
  <<: *environment
  CAIRN_CLUSTER_MASTER_KEY_FILE: /keys/master.key
  CAIRN_ENGINE_SPOOL_DIRECTORY: /data
  CAIRN_NODE_STATE_DIRECTORY: /data
  CAIRN_S3_TRUSTED_PROXIES: ${NETWORK_PREFIX:-172.29.90}.254
  # HAProxy needs two health checks to notice that a gateway is stopping.
  CAIRN_S3_DRAIN_DELAY_MS: 3s
#websites   CAIRN_WEBSITE_ADDRESS: 0.0.0.0:9003

x-confined: &confined
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  restart: unless-stopped

x-role: &role
  <<: *confined
  image: localhost/cairn
  user: 65534:65534
  healthcheck:
    test: [CMD, cairn, healthcheck]
    interval: 5s
    start_period: 5m
  stop_grace_period: 45s

x-meta: &meta
  <<: *role
  command: [meta]
  depends_on:
    setup: {condition: service_completed_successfully}

x-storage: &storage
  <<: *role
  command: [storage]
  depends_on:
    meta-1: {condition: service_started}
    meta-2: {condition: service_started}
    meta-3: {condition: service_started}

x-gateway: &gateway
  <<: *role
  command: [gateway]
  depends_on:
    storage-1: {condition: service_healthy}
    storage-2: {condition: service_healthy}
    storage-3: {condition: service_healthy}
    storage-4: {condition: service_healthy}

services:
  # Runs at each `up`, and exits. Only this service sees the key of the certificate authority.
  setup:
    image: localhost/cairn
    entrypoint: [sh, /setup]
    network_mode: none
    healthcheck: {disable: true}
    volumes:
      - ./setup:/setup:ro,z
      - authority:/data
      - keys:/keys
      - storage-keys:/storage-keys
      - meta-1:/nodes/meta-1
      - meta-2:/nodes/meta-2
      - meta-3:/nodes/meta-3
      - storage-1:/nodes/storage-1
      - storage-2:/nodes/storage-2
      - storage-3:/nodes/storage-3
      - storage-4:/nodes/storage-4
      - gateway-1:/nodes/gateway-1
      - gateway-2:/nodes/gateway-2

  meta-1:
    <<: *meta
    environment: {<<: *meta-environment, CAIRN_NODE_NAME: meta-1, CAIRN_NODE_ADVERTISE: "meta-1:9101"}
    volumes: ["meta-1:/data", "keys:/keys:ro"]
  meta-2:
    <<: *meta
    environment: {<<: *meta-environment, CAIRN_NODE_NAME: meta-2, CAIRN_NODE_ADVERTISE: "meta-2:9101"}
    volumes: ["meta-2:/data", "keys:/keys:ro"]
  meta-3:
    <<: *meta
    environment: {<<: *meta-environment, CAIRN_NODE_NAME: meta-3, CAIRN_NODE_ADVERTISE: "meta-3:9101"}
    volumes: ["meta-3:/data", "keys:/keys:ro"]

  storage-1:
    <<: *storage
    environment: {<<: *storage-environment, CAIRN_NODE_NAME: storage-1, CAIRN_NODE_ADVERTISE: "storage-1:9201"}
    volumes: ["storage-1:/data", "storage-keys:/keys:ro"]
  storage-2:
    <<: *storage
    environment: {<<: *storage-environment, CAIRN_NODE_NAME: storage-2, CAIRN_NODE_ADVERTISE: "storage-2:9201"}
    volumes: ["storage-2:/data", "storage-keys:/keys:ro"]
  storage-3:
    <<: *storage
    environment: {<<: *storage-environment, CAIRN_NODE_NAME: storage-3, CAIRN_NODE_ADVERTISE: "storage-3:9201"}
    volumes: ["storage-3:/data", "storage-keys:/keys:ro"]
  storage-4:
    <<: *storage
    environment: {<<: *storage-environment, CAIRN_NODE_NAME: storage-4, CAIRN_NODE_ADVERTISE: "storage-4:9201"}
    volumes: ["storage-4:/data", "storage-keys:/keys:ro"]

  gateway-1:
    <<: *gateway
    environment: {<<: *gateway-environment, CAIRN_NODE_NAME: gateway-1}
    volumes: ["gateway-1:/data", "keys:/keys:ro"]
  gateway-2:
    <<: *gateway
    environment: {<<: *gateway-environment, CAIRN_NODE_NAME: gateway-2}
    volumes: ["gateway-2:/data", "keys:/keys:ro"]

  haproxy:
    <<: *confined
    image: haproxy:3.2
    depends_on:
      gateway-1: {condition: service_healthy}
      gateway-2: {condition: service_healthy}
    ports:
      # Plain HTTP. To serve other machines, add a certificate to haproxy.cfg and remove the address here.
      - 127.0.0.1:9000:9000
      # The web console.
      - 127.0.0.1:9001:9001
#websites       - 127.0.0.1:9003:9003
    networks:
      default:
        # The address is fixed, because the gateways accept forwarding headers from it alone.
        ipv4_address: ${NETWORK_PREFIX:-172.29.90}.254
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro,z
    healthcheck:
      # The image has no HTTP client.
      test:
        - CMD
        - bash
        - -c
        - exec 3<>/dev/tcp/127.0.0.1/8404 && printf 'GET /ready HTTP/1.0\r\n\r\n' >&3 && grep -q '^HTTP/1.. 200' <&3
      interval: 5s
      start_period: 1m

networks:
  default:
    ipam:
      config:
        # Set NETWORK_PREFIX if this range is in use.
        - subnet: ${NETWORK_PREFIX:-172.29.90}.0/24

volumes:
  authority:
  # The root keys and the master key.
  keys:
  # The keys that storage nodes have in place of the root keys.
  storage-keys:
  # The data of each process, and its own certificate and key.
  meta-1:
  meta-2:
  meta-3:
  storage-1:
  storage-2:
  storage-3:
  storage-4:
  gateway-1:
  gateway-2:
