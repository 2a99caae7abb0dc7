# One Cairn server with its data in a volume. See docs/operate/cluster.md.
name: cairn-single

services:
  cairn:
    image: localhost/cairn
    environment:
      # Taken from your shell or from a file .env. Without them, the server accepts cairnadmin / cairnadmin.
      CAIRN_ROOT_ACCESS_KEY:
      CAIRN_ROOT_SECRET_KEY:
      # Disables the calls that delete all buckets or make requests fail on purpose.
      CAIRN_DEV_TEST_CONTROLS: "off"
    ports:
      # Set your own keys before you publish these ports to a network.
      - 127.0.0.1:9000:9000
      - 127.0.0.1:9001:9001
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, cairn, healthcheck]
      interval: 2s
      start_period: 1m
    restart: unless-stopped
    stop_grace_period: 45s

volumes:
  data:
